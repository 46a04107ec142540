import { session, SessionStore } from "@coatcheck/client/express-session";
import { RedisStore } from "connect-redis";
import expressSession from "express-session";
import { expect, it } from "vitest";

import { collectWarnings, openShop } from "./shop.ts";

function redis(options: object) {
  return new RedisStore({ client: {}, ...options });
}

/** Imitates a store that keeps its settings in `options`, as connect-mongo does. */
function other(options: object) {
  return Object.assign(new expressSession.MemoryStore(), { options });
}

it("names the replacement for each option of the old store that no longer applies", async () => {
  const { sessions } = await openShop();
  const warnings = collectWarnings();
  const cases: [expressSession.Store, warning: string | undefined, maxAge?: number][] = [
    [redis({}), undefined],
    [redis({ ttl: 900 }), undefined, 60_000],
    [redis({ ttl: 900 }), "cookie.maxAge: 900000 "],
    [redis({ ttl: "900" }), "cookie.maxAge: 900000 "],
    [redis({ ttl: () => 900 }), "ttl function", 60_000],
    [redis({ disableTTL: true }), "disableTTL"],
    [redis({ disableTouch: true }), "absoluteTimeoutMs"],
    [redis({ serializer: { parse: String, stringify: String } }), "JSON"],
    [other({ ttl: 1_209_600, touchAfter: 0, crypto: { secret: false } }), "maxAge: 1209600000 "],
    [other({ expiration: 900_000 }), "maxAge: 900000 "],
    [other({ expires: 900_000 }), "maxAge: 900000 "],
    [other({ ttl: 900_000, checkPeriod: undefined }), "maxAge: 900000 ", 60_000],
    [other({ touchAfter: 60 }), "touch_interval"],
    [other({ stringify: false }), "JSON"],
    [other({ crypto: { secret: "s" } }), "encryption"],
  ];

  for (const [oldStore, warning, maxAge] of cases) {
    session(sessions, {
      subject: "passport",
      store: new SessionStore(sessions, { oldStore }),
      cookie: { maxAge },
    });
    expect(warnings.splice(0)).toEqual(
      warning === undefined ? [] : [expect.stringContaining(warning)],
    );
  }
});
