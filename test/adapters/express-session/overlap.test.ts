import { promisify } from "node:util";

import type { SessionOptions } from "@coatcheck/client/express-session";
import type { Request, RequestHandler } from "express";
import { describe, expect, it, vi } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { connect } from "../web/site.ts";
import { call, changing, openMigration, openShop, pause, renew, userIdOf } from "./shop.ts";

/** Starts a request that runs `change` only when the test releases it. */
async function openSlow(options: Partial<SessionOptions>, change: (request: Request) => unknown) {
  const slow = pause();
  const shop = await openShop(options, (app) => {
    app.get("/slow", slow.handler, changing(change));
    app.get("/renew", changing(renew));
    app.get(
      "/rotate",
      changing((request) => request.coatcheck.rotate({ trigger: "credential-change" })),
    );
  });
  shop.visitor.instances = shop.visitor.instances.slice(0, 1);
  async function overlap(meanwhile: () => Promise<unknown>) {
    const pending = shop.visitor.send("/slow");
    await slow.reached;
    await meanwhile();
    slow.release();
    const { status, headers } = await pending;
    return [status, headers.getSetCookie().filter((each) => each.startsWith("__Host-session="))];
  }
  return { ...shop, overlap };
}

function logIn(request: Request) {
  return promisify((done: (error: unknown) => void) => {
    request.login({ id: 7 }, done);
  })();
}

describe("a token that has been replaced", () => {
  it("is not renewed by a rolling response", async () => {
    const { visitor, overlap } = await openSlow({ rolling: true }, () => undefined);
    await visitor.logIn(7);

    expect(await overlap(() => visitor.open("/rotate"))).toEqual([302, []]);

    expect(await visitor.open()).toMatchObject({ user: { id: 7 } });
  });

  it("is not renewed by a write during its grace period", async () => {
    const options = { rotation: { everyMs: 60_000 }, cookie: { maxAge: 3_600_000 } };
    const { clock, visitor, overlap } = await openSlow(
      options,
      (request) => (request.session.cart = 1),
    );
    await visitor.logIn(7);
    const { token } = visitor;

    const response = await overlap(async () => {
      clock.shiftMs = 61_000;
      await visitor.open();
    });

    expect(response).toEqual([302, []]);
    expect(visitor.token).not.toBe(token);
  });

  it("is not taken for stolen if a slow request rotates it", async () => {
    const { clock, visitor, overlap } = await openSlow({}, (request) =>
      request.coatcheck.rotate({ trigger: "privilege-change" }),
    );
    await visitor.logIn(7);

    const response = await overlap(async () => {
      await visitor.open("/rotate");
      clock.shiftMs = 61_000;
    });

    expect(response).toEqual([401, []]);
    expect(await visitor.open()).toMatchObject({ user: { id: 7 } });
  });

  it("starts no anonymous session after a later rotation either, and can always log out", async () => {
    const options = { saveUninitialized: true };
    const { clock, visitor, stored } = await openShop(options, (app) => {
      app.get(
        "/rotate",
        changing((request) => request.coatcheck.rotate({ trigger: "privilege-change" })),
      );
      app.get(
        "/end",
        changing((request) => call(request, "destroy")),
      );
    });
    visitor.instances = visitor.instances.slice(0, 1);
    await visitor.logIn(7);
    let late = visitor;

    for (let round = 0; round < 2; round++) {
      late = visitor.copy();
      await visitor.open("/rotate");
      expect((await late.send("/")).headers.getSetCookie()).toEqual([]);
      clock.shiftMs += 10_001;
    }

    await late.send("/end");
    expect(await stored()).toMatchObject({ ended: { reason: "user-logout" } });
  });

  it("neither starts a session nor ends the current one through regenerate", async () => {
    const { visitor, sessions, overlap } = await openSlow({}, renew);
    await visitor.logIn(7);

    expect(await overlap(() => visitor.open("/rotate"))).toEqual([401, []]);

    expect(await visitor.open()).toMatchObject({ user: { id: 7 } });
    expect((await sessions.list("7")).sessions).toHaveLength(1);
  });
});

it("does not set the token of a move that another request has replaced since", async () => {
  const slow = pause();
  const { visitor, current } = await openMigration({}, (app) => {
    app.get("/slow", slow.handler, (_request, response) => response.end());
    app.get(
      "/rotate",
      changing((request) => request.coatcheck.rotate({ trigger: "credential-change" })),
    );
  });
  await visitor.logIn(7);
  visitor.instances = [current];
  const pending = visitor.send("/slow");
  await slow.reached;

  await visitor.send("/rotate");
  slow.release();

  expect((await pending).headers.getSetCookie()).toEqual([]);
});

describe("a login in a session that a concurrent login has replaced", () => {
  it("succeeds in four parallel requests, which leave one session", async () => {
    const waiting: (() => void)[] = [];
    const together: RequestHandler = (_request, _response, next) => {
      if (waiting.push(next) === 4) for (const release of waiting) release();
    };
    const { visitor, sessions } = await openShop({}, (app) => {
      app.get("/api", together, async (request, response) => {
        await logIn(request);
        response.send("ok");
      });
    });
    await visitor.logIn(7);

    const responses = await Promise.all([1, 2, 3, 4].map(() => visitor.read("/api")));

    expect(responses).toEqual(["200 ok", "200 ok", "200 ok", "200 ok"]);
    expect(await visitor.open()).toMatchObject({ user: { id: 7 } });
    expect((await sessions.list("7")).sessions).toHaveLength(1);
  });

  it("gets no token, because a password change may have followed", async () => {
    const { visitor, sessions, overlap } = await openSlow({}, renew);
    await visitor.logIn(7);

    const response = await overlap(async () => {
      await visitor.logIn(7);
      await visitor.logIn(7);
      await visitor.open("/rotate");
    });

    expect(response).toEqual([302, []]);
    expect((await sessions.list("7")).sessions).toHaveLength(1);
  });

  it("is refused if that login has been revoked", async () => {
    const { visitor, sessions, overlap } = await openSlow({}, logIn);
    const other = visitor.copy();
    await visitor.logIn(7);

    const response = await overlap(async () => {
      await visitor.logIn(7);
      await sessions.revokeSubject("7");
      await other.logIn(7);
    });

    expect(response).toEqual([401, []]);
  });
});

it("lets a logout end the session that a concurrent regenerate has created", async () => {
  const { visitor, sessions, overlap } = await openSlow({}, (request) => call(request, "destroy"));
  await visitor.logIn(7);

  await overlap(() => visitor.logIn(7));

  expect((await sessions.list("7")).sessions).toEqual([]);
});

describe("a slow request whose session has no subject", () => {
  it("does not copy a revoked session", async () => {
    const { visitor, sessions, stored, overlap } = await openSlow({}, renew);
    await visitor.open("/set?userId=ada");

    expect(await overlap(async () => await sessions.revoke(await stored()))).toEqual([401, []]);
  });

  it("does not copy an expired session", async () => {
    const { clock, visitor, overlap } = await openSlow({ cookie: { maxAge: 60_000 } }, renew);
    await visitor.open("/set?userId=ada");

    const response = await overlap(() => Promise.resolve((clock.shiftMs = 600_000)));

    expect(response).toEqual([401, []]);
  });

  it("neither copies nor ends the session after a password change", async () => {
    const { visitor, stored, overlap } = await openSlow({}, renew);
    await visitor.open("/set?userId=ada");

    expect(await overlap(() => visitor.open("/rotate"))).toEqual([401, []]);

    expect(await stored()).toMatchObject({ state: "active" });
  });

  it("notices a password change that has not reached its instance's cache", async () => {
    const slow = pause();
    const { authority, clock, visitor, start, stored } = await openShop({}, (app) => {
      app.get("/slow", slow.handler, changing(renew));
      app.get(
        "/rotate",
        changing((request) => request.coatcheck.rotate({ trigger: "credential-change" })),
      );
    });
    const own = connect(authority.address, clock);
    await visitor.open("/set?userId=ada");
    const thief = visitor.copy();
    thief.instances = [await start({}, own)];
    const pending = thief.send("/slow");
    await slow.reached;
    const cached = await own.validate(thief.token, { allowAnonymous: true });
    const validate = own.validate.bind(own);
    vi.spyOn(own, "validate").mockImplementation(async (token, options) =>
      options?.versionHint === undefined ? cached : await validate(token, options),
    );

    await visitor.open("/rotate");
    slow.release();

    expect((await pending).status).toBe(401);
    expect(await stored()).toMatchObject({ state: "active" });
  });

  it("logs nobody in after its revocation, even without regenerate", async () => {
    const { visitor, sessions, stored, overlap } = await openSlow(
      { subject: userIdOf },
      (request) => (request.session.userId = "ada"),
    );
    await visitor.open("/set?cart=coat");

    expect(await overlap(async () => await sessions.revoke(await stored()))).toEqual([401, []]);

    expect((await sessions.list("ada")).sessions).toEqual([]);
  });

  it.each([
    { twin: "/login?username=7&password=right", change: logIn, options: {} },
    { twin: "/renew", change: renew, options: {} },
    { twin: "/renew", change: renew, options: { subject: userIdOf } },
  ])("completes a double click on $twin with $options", async ({ twin, change, options }) => {
    const { visitor, overlap } = await openSlow(options, change);
    await visitor.open("/set?cart=coat");

    expect(await overlap(() => visitor.open(twin))).toEqual([302, [expect.any(String)]]);
  });
});

it.each(["cart=old", "cart=old&userId=bob"])(
  "keeps a concurrent change in a login without regenerate, after %s",
  async (query) => {
    const options = { subject: (values: Record<string, unknown>) => values["userId"] };
    const { visitor, stored, overlap } = await openSlow(
      options,
      (request) => (request.session.userId = "ada"),
    );
    await visitor.open(`/set?${query}`);

    await overlap(() => visitor.open("/set?cart=new"));

    expect([(await stored()).subject, (await visitor.open()).cart]).toEqual(["ada", "new"]);
  },
);

it("survives a Passport logout whose callback finds the session destroyed", async () => {
  const errors: unknown[] = [];
  const { visitor, sessions } = await openShop({}, (app) => {
    app.get("/end", (request, response) => {
      request.logout((error: unknown) => errors.push(error));
      request.session.destroy(() => response.send("ended"));
    });
  });
  await visitor.logIn(7);

  expect(await visitor.read("/end")).toBe("200 ended");

  expect(errors).toEqual([expect.any(TypeError)]);
  expect((await sessions.list("7")).sessions).toEqual([]);
});

it("logs why a save after the response failed", async () => {
  const warn = vi.fn();
  const logger = { debug: vi.fn(), info: vi.fn(), warn, error: vi.fn() };
  const slow = pause();
  const { visitor, sessions } = await openShop({ logger }, (app) => {
    app.get(
      "/late",
      (_request, response, next) => response.end(next),
      slow.handler,
      (request) => {
        request.session.cart = "coat";
        request.session.save();
      },
    );
  });
  await visitor.logIn(7);
  await visitor.send("/late");
  await slow.reached;

  await sessions.revokeSubject("7");
  slow.release();

  await eventually(() => warn.mock.calls.length > 0);
  expect(warn).toHaveBeenCalledWith("could not change a session after the response", {
    error: "SessionRefusal",
    // Which one depends on whether the revocation has reached the cache.
    cause: expect.stringMatching(/^(revoked|not-found)$/) as unknown,
  });
});
