import { session, type SessionOptions, SessionStore } from "@coatcheck/client/express-session";
import { RedisStore } from "connect-redis";
import expressSession from "express-session";
import { describe, expect, it } from "vitest";

import { connect } from "../web/site.ts";
import type { Routes } from "./application.ts";
import { changing, collectWarnings, openMigration, renew } from "./shop.ts";

const MINUTE_MS = 60_000;

function redis(options: object) {
  return new RedisStore({ client: {}, ...options });
}

/** Imitates a store that keeps its settings in `options`, as connect-mongo does. */
function other(options: object) {
  return Object.assign(new expressSession.MemoryStore(), { options });
}

/** Imitates connect-memcached, which only its class name identifies. */
class MemcachedStore extends expressSession.MemoryStore {
  readonly ttl = 900;
}

/** Imitates connect-typeorm in the same way. */
class TypeormStore extends expressSession.MemoryStore {
  readonly ttl = 900;
}

function start(oldStore: expressSession.Store, options: Partial<SessionOptions> = {}): void {
  const sessions = connect("127.0.0.1:1");
  session(sessions, {
    subject: false,
    store: new SessionStore(sessions, { oldStore }),
    ...options,
  });
}

it("names the replacement for each option of the old store that no longer applies", () => {
  const warnings = collectWarnings();
  const line = "remove oldStore, set defaultIdleTimeoutMs: 900000 ";
  const cases: [expressSession.Store, warning: string | undefined, maxAge?: number][] = [
    [redis({}), undefined],
    [redis({}), undefined, 30 * 86_400_000],
    [redis({ ttl: 900 }), line],
    [redis({ ttl: "900" }), line],
    [redis({ ttl: 900 }), line, 3_600_000],
    [redis({ disableTTL: true, disableTouch: true, ttl: () => 900 }), "disableTTL"],
    [redis({ serializer: { parse: String, stringify: String } }), "JSON"],
    [
      other({ ttl: 1_209_600, touchAfter: 0, crypto: { secret: false } }),
      "defaultIdleTimeoutMs: 1209600000 ",
    ],
    [other({ ttl: 1_209_600, cryptoAdapter: null }), undefined, 60_000],
    [other({ expiration: 86_400_000, disableTouch: false }), undefined],
    [other({ expiration: 900_000 }), line],
    [other({ expires: 900_000 }), line],
    [other({ ttl: 900_000, checkPeriod: undefined }), "maxAge: 900000 ", 60_000],
    [
      other({ ttl: 900_000, checkPeriod: undefined }),
      "oldStore, set cookie: { maxAge: 900000 }",
      3_600_000,
    ],
    [other({ ttl: 900_000, checkPeriod: undefined }), undefined, 900_000],
    [other({ touchAfter: 60 }), "touch_interval"],
    [other({ stringify: false }), "JSON"],
  ];

  for (const [oldStore, warning, maxAge] of cases) {
    start(oldStore, { cookie: { maxAge } });
    expect(warnings.splice(0)).toEqual(
      warning === undefined ? [] : [expect.stringContaining(warning)],
    );
  }
});

describe("a protection of the old store that Coatcheck cannot apply", () => {
  it.each([
    ["ttlFunction", "cookie.maxAge", redis({ ttl: () => 900 })],
    ["disableTouch", "absoluteTimeoutMs", redis({ disableTouch: true })],
    ["encryption", "encryption at rest", other({ crypto: { secret: "s" } })],
    ["encryption", "encryption at rest", other({ cryptoAdapter: {} })],
    ["encryption", "encryption at rest", other({ secret: "s" })],
  ] as const)("stops the start until %s is acknowledged", (name, remedy, store) => {
    const warnings = collectWarnings();
    const advice = new RegExp(`${remedy}.*acknowledgeDropped: \\["${name}"\\]`);

    expect(() => {
      start(store);
    }).toThrow(advice);
    start(store, { acknowledgeDropped: [name] });

    expect(warnings).toEqual([]);
    expect(() => session(connect("127.0.0.1:1"), { subject: false, store })).toThrow(advice);
  });

  it("is not acknowledged by another's name", () => {
    expect(() => {
      start(other({ secret: "s", disableTouch: true }), { acknowledgeDropped: ["disableTouch"] });
    }).toThrow('acknowledgeDropped: ["disableTouch","encryption"]');
  });
});

describe("the old store's timeout", () => {
  const ROUTES: Routes = (app) => {
    app.get("/renew", changing(renew));
    app.get(
      "/for/:minutes",
      changing(({ session: { cookie }, params }) =>
        Reflect.set(
          cookie,
          "maxAge",
          params["minutes"] === "0" ? null : Number(params["minutes"]) * MINUTE_MS,
        ),
      ),
    );
  };

  async function open(oldStore: expressSession.Store, options: Partial<SessionOptions> = {}) {
    collectWarnings();
    const shop = await openMigration(options, ROUTES, oldStore);
    /** Opens each page at the new instance, and returns the idle timeouts after them, in minutes. */
    async function minutesAfter(...paths: string[]): Promise<number[]> {
      const minutes = [];
      for (const path of paths) {
        await shop.at(shop.current, path);
        const { idleExpiresAtMs = 0, lastSeenAtMs } = await shop.stored();
        minutes.push((idleExpiresAtMs - lastSeenAtMs) / MINUTE_MS);
      }
      return minutes;
    }
    return { ...shop, minutesAfter };
  }
  const LOGIN = "/login?username=7&password=right";

  it.each(["old", "current"] as const)("ends an idle login of the %s instance", async (first) => {
    const shop = await open(other({ ttl: 900 }));
    await shop.at(shop[first], LOGIN);
    expect(await shop.minutesAfter("/")).toEqual([15]);
    expect(shop.visitor.cookie("__Host-session")?.isPersistent()).toBe(false);

    shop.clock.shiftMs += 16 * MINUTE_MS;

    expect((await shop.visitor.open()).user).toBeUndefined();
  });

  describe.each(["old", "current"] as const)("after a login at the %s instance", (first) => {
    it.each([
      ["ttl in seconds", () => other({ ttl: 900 }), [15, 600, 5, 15, 15, 600]],
      ["expiration in ms", () => other({ expiration: 900_000 }), [15, 600, 5, 15, 15, 600]],
      ["memorystore's ttl", () => other({ ttl: 900_000, checkPeriod: 1 }), [15, 15, 5, 15, 15, 15]],
      ["connect-memcached's ttl", () => new MemcachedStore(), [15, 15, 5, 15, 15, 15]],
      [
        "connect-typeorm's ttl",
        (): expressSession.Store => new TypeormStore(),
        [15, 15, 5, 15, 15, 15],
      ],
      ["a longer ttl", () => other({ ttl: 1_209_600 }), [1_440, 600, 5, 1_440, 1_440, 600]],
      [
        "disableTTL",
        () => other({ ttl: 900, disableTTL: true }),
        [1_440, 600, 5, 1_440, 1_440, 600],
      ],
    ])("follows maxAge as a store with %s does", async (_, create, expected) => {
      const shop = await open(create());
      await shop.at(shop[first], LOGIN);

      expect(
        await shop.minutesAfter("/", "/for/600", "/for/5", "/for/0", "/renew", "/for/600"),
      ).toEqual(expected);
    });
  });

  it("applies to a guest, whose login then keeps it", async () => {
    const { minutesAfter } = await open(other({ ttl: 900 }));

    expect(await minutesAfter("/set?cart=coat", LOGIN, "/for/600")).toEqual([15, 15, 600]);
  });

  it("yields to the idle timeout that login returns", async () => {
    const { minutesAfter } = await open(other({ ttl: 900 }), {
      login: () => ({ idleTimeoutMs: 30 * MINUTE_MS }),
    });

    expect(await minutesAfter(LOGIN)).toEqual([30]);
  });

  it("yields to defaultIdleTimeoutMs, without a warning", async () => {
    const options = { defaultIdleTimeoutMs: 30 * MINUTE_MS };
    const warnings = collectWarnings();
    start(redis({ ttl: 900 }), options);
    expect(warnings).toEqual([]);
    const { minutesAfter, at, old } = await open(other({ ttl: 900 }), options);
    await at(old, LOGIN);

    expect(await minutesAfter("/", "/renew", "/for/600", "/for/0")).toEqual([30, 30, 600, 30]);
  });

  it("stays without oldStore, with the line that the warning gives", async () => {
    const shop = await open(other({ ttl: 900 }));
    await shop.at(shop.current, LOGIN);
    const later = await shop.start({ defaultIdleTimeoutMs: 900_000 });

    for (const path of ["/set?cart=coat", LOGIN, "/renew", "/logout", LOGIN]) {
      await shop.at(later, path);
      await shop.at(later, "/set?theme=dark");
      const { idleExpiresAtMs = 0, lastSeenAtMs } = await shop.stored();
      expect(idleExpiresAtMs - lastSeenAtMs).toBe(900_000);
    }
  });
});
