// Each `instance` has its own client and refresher, as a process has. refresh-processes.test.ts
// uses real processes and a real provider.

import { inspect } from "node:util";

import {
  type Clock,
  SessionAuthorityError,
  type SessionClient,
  systemClock,
} from "@coatcheck/client";
import { coatcheck } from "@coatcheck/client/express";
import { session as expressSession } from "@coatcheck/client/express-session";
import { tokenRefresher, type TokenRefresherOptions } from "@coatcheck/client/oidc";
import express from "express";
import { describe, expect, it, vi } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { callersSection, keyedCaller } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { Browser, listen } from "./provider.ts";

const OLD = { refresh_token: "canary-0", access_token: "expired" };
const NEW = { refresh_token: "canary-1", access_token: "fresh" };
const POLICY = { maxPrivateAttributeBytes: 400 };
const OUTAGE = new SessionAuthorityError({
  reason: "unreachable",
  applied: "unknown",
  message: "",
});

type Tokens = Awaited<ReturnType<TokenRefresherOptions["refresh"]>>;

function isDue(secrets: ReadonlyMap<string, string>): boolean {
  return secrets.get("access_token") === "expired";
}

/** Skips the delays between polls, and never fires a longer timer. Its wall clock is unusable. */
class FastClock implements Clock {
  nowMs = 0;
  readonly monotonicMs = (): number => this.nowMs;
  readonly wallMs = (): number => NaN;
  readonly setTimer: Clock["setTimer"] = (delayMs, run) =>
    delayMs >= 1_000
      ? { cancel: () => undefined }
      : systemClock.setTimer(0, () => {
          this.nowMs += delayMs;
          run();
        });
}

/** A redemption that ends when the test says so. */
function slowProvider() {
  const { promise: response, resolve: respond } = Promise.withResolvers<Tokens>();
  const refresh = vi.fn(() => response);
  return { refresh, respond, reached: () => eventually(() => refresh.mock.calls.length > 0) };
}

async function start(policy = POLICY) {
  const authority = await deployment.startAuthority({
    policies: { default: policy, "express-session": policy },
  });
  const sessions = deployment.sdk(authority);
  const privateAttributes = policy.maxPrivateAttributeBytes > 0 ? OLD : {};
  const { session, token } = await sessions.create({ subject: "ada", privateAttributes });
  const id = session.sessionId;

  function instance(options: Partial<TokenRefresherOptions> = {}) {
    const client = deployment.sdk(authority);
    const get = vi.fn<SessionClient["get"]>(client.get.bind(client));
    const update = vi.fn<SessionClient["update"]>(client.update.bind(client));
    const refresh = vi.fn(options.refresh ?? (() => Promise.resolve(NEW)));
    const clock = new FastClock();
    const fresh = tokenRefresher(
      { get, update, getPrivate: client.getPrivate.bind(client), list: client.list.bind(client) },
      { isDue, clock, ...options, refresh },
    );
    return {
      ...{ client, get, update, refresh, clock, fresh },
      tokens: async () => Object.fromEntries(await fresh(id)),
      isWaiting: () => eventually(() => get.mock.calls.length > 2),
    };
  }

  /** Starts a refresh that waits for the provider, and renews only if its clock is advanced. */
  async function holding(options: Partial<TokenRefresherOptions> = {}) {
    const { refresh, respond, reached } = slowProvider();
    const holder = instance({ refresh, leaseMs: 30_000, ...options });
    const result = holder.tokens();
    await reached();
    return { ...holder, respond, result };
  }

  async function stored(): Promise<Record<string, string>> {
    return Object.fromEntries(await sessions.getPrivate(id, { keys: Object.keys(OLD) }));
  }
  return { authority, sessions, id, token, instance, holding, stored };
}

async function errorOf(call: Promise<unknown>): Promise<unknown> {
  const error = await call.then(
    () => expect.fail("The call succeeded"),
    (thrown: unknown) => thrown,
  );
  expect(inspect(error, { depth: 5 })).not.toContain("canary");
  return error;
}

it.each(["", "coatcheck/refresh/heartbeat"])(
  "stores the tokens if the callback also returns the internal key %j",
  async (key) => {
    const { instance, stored } = await start();

    const { tokens } = instance({ refresh: () => Promise.resolve({ ...NEW, [key]: "copied" }) });

    expect(await tokens()).toEqual(NEW);
    expect(await stored()).toEqual(NEW);
  },
);

describe("parallel calls", () => {
  it("cause one redemption, and all get its result", async () => {
    const { instance, stored } = await start();
    const all = [0, 1, 2].map(() => instance({ leaseMs: 30_000 }));

    const results = await Promise.all(all.flatMap((one) => [one.tokens(), one.tokens()]));

    expect(results).toEqual(Array(6).fill(NEW));
    expect(all.flatMap(({ refresh }) => refresh.mock.calls)).toEqual([
      [new Map(Object.entries(OLD)), expect.objectContaining({ subject: "ada" })],
    ]);
    expect(await stored()).toEqual(NEW);
  });

  it("share one attempt in a process", async () => {
    const one = (await start()).instance();

    await Promise.all(Array.from({ length: 20 }, one.tokens));

    expect(one.update).toHaveBeenCalledTimes(2);
  });

  it("accept the holder's result even if it is already due", async () => {
    const { instance, holding } = await start();
    const holder = await holding();
    const waiter = instance({ isDue: () => true });
    const waiting = waiter.tokens();
    await waiter.isWaiting();

    holder.respond(NEW);

    expect(await Promise.all([holder.result, waiting])).toEqual([NEW, NEW]);
    expect(waiter.refresh).not.toHaveBeenCalled();
  });

  it("do not wait for a refresher with another leaseKey", async () => {
    const { instance, holding, stored } = await start();
    const holder = await holding();
    const other = instance({ leaseKey: "mail", refresh: () => Promise.resolve({ mail: "m" }) });

    expect(await other.tokens()).toMatchObject({ mail: "m" });
    expect(other.clock.nowMs).toBe(0);
    holder.respond(NEW);
    await holder.result;
    expect(await stored()).toEqual(NEW);
  });
});

describe("a later call", () => {
  it("does not refresh again, although its process cached the session before", async () => {
    const { instance, token } = await start();
    const late = instance();
    await warmCache(late.client, token.reveal());
    await instance().tokens();

    expect(await late.tokens()).toEqual(NEW);
    expect(late.update).not.toHaveBeenCalled();
  });

  it("refreshes with its own isDue, and keeps an attribute that is undefined", async () => {
    const { instance, id, stored } = await start();
    const one = instance();
    await one.tokens();
    one.refresh.mockResolvedValue({ access_token: "newer", refresh_token: undefined });

    await one.fresh(id, { isDue: (secrets) => secrets.get("access_token") === "fresh" });

    expect(await stored()).toEqual({ ...NEW, access_token: "newer" });
  });
});

describe("the lease", () => {
  it("is renewed during a slow refresh, with one CHANGED event in all", async () => {
    const { instance, holding, sessions, id } = await start();
    const events: string[] = [];
    const watch = sessions.watch();
    await watch.next();
    const clock = new ManualClock(0);
    const holder = await holding({ clock, leaseMs: 1_000 });
    const waiter = instance();
    // The holder's time passes in step with the waiter's, for five leases.
    waiter.get.mockImplementation(async () => {
      if (waiter.clock.nowMs < 5_000) clock.advance(100);
      else holder.respond(NEW);
      await holder.update.mock.results.at(-1)?.value;
      if (waiter.clock.nowMs > 5_000) await holder.result;
      return await sessions.get(id);
    });

    expect(await waiter.tokens()).toEqual(NEW);

    expect(waiter.refresh).not.toHaveBeenCalled();
    expect(holder.update.mock.calls.length).toBeGreaterThan(25);
    await holder.result;
    expect(clock.timerCount).toBe(0);
    await holder.client.revoke({ sessionId: id });
    for await (const { kind } of watch) {
      if (kind !== "progress") events.push(kind);
      if (kind === "revoked") break;
    }
    expect(events).toEqual(["changed", "revoked"]);
  });

  it.for([
    ["is renewed while its holder writes the result", false, 1],
    ["is not renewed by a former holder, whose write would conflict", true, 0],
  ] as const)("%s", async ([, isLost, renewals]) => {
    const { instance, holding, stored } = await start();
    const clock = new ManualClock();
    const holder = await holding({ clock, leaseMs: 1_000 });
    const successor = instance({ refresh: () => Promise.reject(new Error("invalid_grant")) });
    if (isLost) await expect(successor.tokens()).rejects.toThrow("invalid_grant");
    holder.update.mockClear().mockImplementationOnce(async (...call) => {
      const result = await holder.client.update(...call);
      clock.advance(200);
      return result;
    });

    holder.respond(NEW);

    expect([await holder.result, await stored()]).toEqual([NEW, NEW]);
    expect(holder.update).toHaveBeenCalledTimes(1 + renewals);
  });

  it("is released although a renewal has no response", async () => {
    const { holding, stored } = await start();
    const clock = new ManualClock();
    const holder = await holding({ clock });
    holder.update.mockReturnValueOnce(new Promise(() => undefined));
    clock.advance(6_000);
    expect(holder.update).toHaveBeenCalledTimes(2);

    holder.respond(NEW);

    expect([await holder.result, await stored()]).toEqual([NEW, NEW]);
  });

  it("passes on after the holder's leaseMs, and its former holder overwrites nothing", async () => {
    const { instance, holding, stored } = await start();
    const clock = new ManualClock();
    const paused = await holding({ clock, leaseMs: 2_000 });
    const successor = instance({ leaseMs: 30_000 });

    expect(await successor.tokens()).toEqual(NEW);
    expect(successor.clock.nowMs).toBe(2_000);
    clock.advance(2_000);
    paused.respond({ refresh_token: "outdated", access_token: "outdated" });

    expect(await paused.result).toEqual(NEW);
    expect(await stored()).toEqual(NEW);
  });

  it("does not stop a former holder from storing the only new token", async () => {
    const { instance, holding, stored } = await start();
    const paused = await holding({ clock: new ManualClock(), leaseMs: 1_000 });
    const successor = instance({ refresh: () => Promise.reject(new Error("invalid_grant")) });
    await expect(successor.tokens()).rejects.toThrow("invalid_grant");

    paused.respond(NEW);

    expect(await paused.result).toEqual(NEW);
    expect(await stored()).toEqual(NEW);
  });

  it("is not used by a process that was paused just after taking it", async () => {
    const { instance } = await start();
    const paused = instance();
    paused.update.mockImplementationOnce(async (...call) => {
      const result = await paused.client.update(...call);
      await instance().tokens();
      paused.clock.nowMs += 5_000;
      return result;
    });

    expect(await paused.tokens()).toEqual(NEW);
    expect(paused.refresh).not.toHaveBeenCalled();
  });

  it("is renewed for a minute at most, and a later result is still stored", async () => {
    const { holding, stored } = await start();
    const clock = new ManualClock();
    const holder = await holding({ clock });
    const failed = errorOf(holder.result);

    clock.advance(60_000);

    expect(await failed).toMatchObject({ reason: "timeout" });
    await eventually(() => clock.timerCount === 0);
    // The jump sent a minute's renewals at once, and a conflict with one would wait for this clock.
    await eventually(() =>
      holder.update.mock.settledResults.every(({ type }) => type === "fulfilled"),
    );
    holder.respond(NEW);
    await expect.poll(stored, { timeout: 30_000 }).toEqual(NEW);
  });
});

describe("a failure at the authority", () => {
  it("loses nothing if an unrelated update precedes almost every write", async () => {
    const { instance, sessions, id, stored } = await start();
    const one = instance();
    one.update.mockImplementation(async (...call) => {
      const count = one.update.mock.calls.length;
      const changes = { set: { count: String(count) }, setPrivate: { other: String(count) } };
      // Only the third attempt to take the lease meets no conflict.
      if (count !== 3) await sessions.update(id, changes);
      return await one.client.update(...call);
    });

    expect(await one.tokens()).toMatchObject(NEW);

    expect(one.refresh).toHaveBeenCalledOnce();
    expect(await stored()).toEqual(NEW);
    expect((await sessions.get(id)).attributes.get("count")).toBe("7");
    expect((await sessions.getPrivate(id)).get("other")).toBe("7");
  });

  it.for([
    ["lease", 1],
    ["result", 2],
  ] as const)("survives a lost response to the %s write", async ([, lost]) => {
    const { instance, stored } = await start();
    const one = instance();
    one.update.mockImplementation(async (...call) => {
      const result = await one.client.update(...call);
      if (one.update.mock.calls.length === lost) throw OUTAGE;
      return result;
    });

    expect(await one.tokens()).toEqual(NEW);

    expect(one.refresh).toHaveBeenCalledOnce();
    expect(one.clock.nowMs).toBe(100);
    expect(await stored()).toEqual(NEW);
  });

  it("stores the result once the connection is back", async () => {
    const { authority, id, stored } = await start();
    const proxy = await deployment.startProxy(authority);
    const client = deployment.sdk(proxy);
    const get = vi.spyOn(client, "get");
    const refresh = vi.fn(() => {
      proxy.cut();
      return Promise.resolve(NEW);
    });

    const result = tokenRefresher(client, { isDue, refresh })(id, { waitMs: 60_000 });
    await eventually(() => get.mock.settledResults.some(({ type }) => type === "rejected"));
    proxy.heal();

    expect(Object.fromEntries(await result)).toEqual(NEW);
    expect(refresh).toHaveBeenCalledOnce();
    expect(await stored()).toEqual(NEW);
  });

  it("stops retrying the result write after a minute", async () => {
    const holder = await (await start()).holding();
    holder.get.mockRejectedValue(OUTAGE);

    holder.respond(NEW);

    expect(await errorOf(holder.result)).toBe(OUTAGE);
    expect(holder.refresh).toHaveBeenCalledOnce();
  });

  it("does not count an outage as the holder's silence", async () => {
    const { instance, holding, sessions, id } = await start();
    await holding({ clock: new ManualClock(), leaseMs: 1_000 });
    const waiter = instance();
    waiter.get.mockImplementation(async () => {
      if (waiter.clock.nowMs >= 500 && waiter.clock.nowMs < 3_000) throw OUTAGE;
      return await sessions.get(id);
    });

    await waiter.tokens();

    expect(waiter.clock.nowMs).toBe(4_000);
  });
});

describe("a refresh that fails", () => {
  it("fails its waiters without a redemption of theirs, and releases the lease", async () => {
    const { instance, holding } = await start();
    const holder = await holding();
    const waiter = instance();
    const waiting = errorOf(waiter.tokens());
    await waiter.isWaiting();
    const error = new Error("The provider refused canary-0");

    holder.respond(Promise.reject(error));

    await expect(holder.result).rejects.toBe(error);
    expect(await waiting).toMatchObject({ reason: "internal" });
    expect(waiter.refresh).not.toHaveBeenCalled();
    const next = instance();
    expect(await next.tokens()).toEqual(NEW);
    expect(next.clock.nowMs).toBe(0);
  });

  it.for([
    ["a number", { ...NEW, expires_in: 60 }, "one value is a number", NEW],
    ["no object", "canary-1", "to return a plain object", OLD],
    ["too much", { ...NEW, id_token: "x".repeat(400) }, "max_private_attribute_bytes", OLD],
  ] as const)("is reported if it returns %s", async ([, result, message, expected]) => {
    const { instance, stored, sessions, id } = await start();
    const one = instance({ refresh: () => Promise.resolve(result as unknown as Tokens) });

    expect(String(await errorOf(one.tokens()))).toContain(message);

    expect(await stored()).toEqual(expected);
    expect((await sessions.getPrivate(id)).get("coatcheck/refresh")).not.toContain("held");
  });
});

describe("the session", () => {
  it("must be live until the result is stored, and afterwards", async () => {
    const { instance, holding, sessions, id } = await start();
    const holder = await holding();
    const waiter = instance();
    const errors = [errorOf(holder.result), errorOf(waiter.tokens())];
    await waiter.isWaiting();

    await sessions.revoke({ sessionId: id });
    holder.respond(NEW);

    errors.push(errorOf(instance({ isDue: () => false }).tokens()));
    expect(await Promise.all(errors)).toMatchObject(Array(3).fill({ reason: "session-not-live" }));
  });

  it("keeps a value that was stored during the refresh", async () => {
    const { holding, sessions, id, stored } = await start();
    const holder = await holding();

    await sessions.update(id, { setPrivate: { access_token: "of a step-up" } });
    holder.respond(NEW);

    const expected = { ...NEW, access_token: "of a step-up" };
    expect([await holder.result, await stored()]).toEqual([expected, expected]);
  });

  it("may be replaced by a login that never creates its session", async () => {
    const { holding, sessions, id } = await start();
    const holder = await holding();
    const other = await sessions.create({ subject: "ada", privateAttributes: OLD });

    await sessions.revoke({ sessionId: id }, { reason: "replaced" });
    holder.respond(NEW);

    expect(await errorOf(holder.result)).toMatchObject({ reason: "session-not-live" });
    expect(Object.fromEntries(await sessions.getPrivate(other.session.sessionId))).toEqual(OLD);
  });

  it.for(["periodic", "privilege-change"] as const)("may have a %s rotation", async (trigger) => {
    const { holding, sessions, token, stored } = await start();
    const holder = await holding();

    expect((await sessions.rotate(token, { trigger })).kind).toBe("rotated");
    holder.respond(NEW);

    await holder.result;
    expect(await stored()).toEqual(NEW);
  });
});

describe("a caller that stops waiting", () => {
  it("affects neither the refresh nor the other callers", async () => {
    const { instance, id } = await start();
    const { refresh, respond, reached } = slowProvider();
    const one = instance({ refresh, clock: systemClock });
    const controller = new AbortController();
    const first = errorOf(one.fresh(id, { signal: controller.signal }));
    await reached();
    const patient = one.tokens();

    controller.abort("canary");

    expect(await first).toMatchObject({ reason: "cancelled" });
    expect(await errorOf(one.fresh(id, { waitMs: 1 }))).toMatchObject({ reason: "timeout" });
    respond(NEW);
    expect(await patient).toEqual(NEW);
    expect(refresh).toHaveBeenCalledOnce();
  });

  it("starts nothing if its signal is already aborted", async () => {
    const { instance, id } = await start();
    const one = instance();

    const error = await errorOf(one.fresh(id, { signal: AbortSignal.abort() }));

    expect(error).toMatchObject({ reason: "cancelled" });
    expect(one.update).not.toHaveBeenCalled();
  });
});

describe("a wrong set-up is reported before any redemption", () => {
  it.for(["private-reader", "issuer"])("without the role %s", async (role) => {
    const roles = ["validator", "issuer", "private-reader"];
    const full = keyedCaller("full", roles, "*");
    const limited = keyedCaller(
      "limited",
      roles.filter((each) => each !== role),
      "*",
    );
    const authority = await deployment.startAuthority({
      configuration: {
        ...callersSection([full, limited]),
        policies: { default: { max_private_attribute_bytes: 400 } },
      },
    });
    const issuer = deployment.sdk(authority, { serviceKey: full.key });
    const { session } = await issuer.create({ privateAttributes: OLD });
    const refresh = vi.fn();
    const client = deployment.sdk(authority, { serviceKey: limited.key });

    const error = await errorOf(tokenRefresher(client, { isDue, refresh })(session.sessionId));

    expect(error).toMatchObject({ reason: "caller-not-allowed" });
    expect(String(error)).toContain(role);
    expect(refresh).not.toHaveBeenCalled();
  });

  it("without private attributes in the policy", async () => {
    const one = (await start({ maxPrivateAttributeBytes: 0 })).instance({ isDue: () => true });

    expect(String(await errorOf(one.tokens()))).toContain("max_private_attribute_bytes");
    expect(one.refresh).not.toHaveBeenCalled();
  });

  it.for([
    [{ isDue }, "Invalid refresh"],
    [{ refresh: isDue }, "Invalid isDue"],
    [{ isDue, refresh: isDue, leaseMs: 999 }, "leaseMs"],
    [{ isDue, refresh: isDue, lease: 1 }, 'Unknown option "lease"'],
  ] as const)("with the options %j", ([options, message]) => {
    const client = deployment.sdk("127.0.0.1:1");

    expect(() => tokenRefresher(client, options as never)).toThrow(message);
  });
});

describe("beside the adapters", () => {
  it("lets another process's compare-and-set succeed after the refresh", async () => {
    const { instance, token, sessions, id } = await start();
    const { client } = instance();
    const app = express().use(coatcheck(client));
    app.get("/", async (req, res) => {
      const { version } = await req.coatcheck.require();
      await req.coatcheck.update({ set: { cart: "1" }, expectedVersion: version });
      res.end();
    });
    const { url } = deployment.use(await listen(app));
    await warmCache(client, token.reveal());

    await instance().tokens();

    const { version } = await sessions.get(id);
    await eventually(
      async () => {
        const result = await client.validate(token);
        return result.kind === "valid" && result.session.version === version;
      },
      { timeoutMs: 10_000 },
    );
    const headers = { authorization: `Bearer ${token.reveal()}` };
    expect((await fetch(url, { headers })).status).toBe(200);
  });

  it("keeps the tokens and every save of parallel express-session requests", async () => {
    const { instance, sessions } = await start();
    const { client, fresh, refresh } = instance({ clock: systemClock });
    const app = express().use(
      expressSession(client, {
        cookie: { secure: false },
        subject: (values) => values["user"] as string | undefined,
        login: () => ({ privateAttributes: OLD }),
      }),
    );
    let sessionId = "";
    app.get("/:key", async (req, res) => {
      const { key } = req.params;
      Object.assign(req.session, { [key]: "ada" });
      if (key === "user") return res.end();
      sessionId = req.coatcheck.session?.sessionId ?? "";
      // Half of the requests save while the others refresh.
      return res.send(key.startsWith("api") ? (await fresh(sessionId)).get("access_token") : "");
    });
    const { url } = deployment.use(await listen(app));
    const browser = new Browser();
    await browser.visit(`${url}/user`);
    const keys = [1, 2, 3, 4, 5].flatMap((n) => [`api${n}`, `save${n}`]);

    const pages = await Promise.all(keys.map((key) => browser.visit(`${url}/${key}`)));

    expect(pages.map(({ text }) => text)).toEqual(Array(5).fill(["fresh", ""]).flat());
    expect(refresh).toHaveBeenCalledOnce();
    expect(Object.fromEntries(await sessions.getPrivate(sessionId))).toMatchObject(NEW);
    const saved = [...(await sessions.get(sessionId)).attributes.keys()].join();
    for (const key of keys) expect(saved).toContain(key);
  });
});
