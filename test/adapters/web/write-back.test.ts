// A handler's update must not undo an updateSubject (P-142).

import { once } from "node:events";
import { createServer } from "node:http";

import { SessionAuthorityError, type UpdateOptions } from "@coatcheck/client";
import { coatcheck, type RequestSession, SessionRefusal } from "@coatcheck/client/http";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { WebSocket, WebSocketServer } from "ws";

import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { type Framework, serve } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { Browser, connect, FRAMEWORKS, openSite, startApplication } from "./site.ts";

const ADMIN = { user: "admin, 0 visits", trial: "yes" };
const DEMOTION = { set: { user: "guest", banned: "yes" }, remove: ["trial"] };
const DEMOTED = DEMOTION.set;
const VISIT = { set: { user: "admin, 1 visit" } };

/** Logs an admin in. `office` is the client of another service. */
async function openAsAdmin(framework: Framework = onNode) {
  const site = await openSite(framework);
  const office = connect(site.authority.address, site.clock);
  await site.browser.logIn({ attributes: ADMIN });
  const { sessionId } = await site.browser.session();
  return {
    ...site,
    office,
    sessionId,
    demote: () => office.updateSubject("ada", DEMOTION),
    stored: async (id = sessionId) => Object.fromEntries((await office.get(id)).attributes),
    /** Runs a handler, and rethrows its failure. */
    run: async (handler: (coatcheck: RequestSession) => Promise<unknown>) => {
      let result: Promise<unknown> | undefined;
      await site.browser.post((c) => (result = handler(c)));
      await (result ?? expect.fail("the handler did not run"));
    },
  };
}

async function outcomeOf(update: Promise<unknown>): Promise<string> {
  try {
    await update;
    return "saved";
  } catch (error) {
    if (error instanceof SessionRefusal) return `${error.status} ${error.code}`;
    if (error instanceof SessionAuthorityError) return error.reason;
    throw error;
  }
}

/** Waits until `require` returns a session with this value. */
async function reread(c: RequestSession, user: string): Promise<void> {
  await eventually(async () => (await c.require()).attributes.get("user") === user);
}

describe.for(FRAMEWORKS)("after a demotion during a request in %s", ([, framework]) => {
  it("the user stays demoted, and the response is a conflict", async () => {
    const { browser, demote, stored } = await openAsAdmin(framework);

    const response = await browser.post(async (c) => {
      const user = c.session?.attributes.get("user")?.replace("0", "1") ?? "";
      await demote();
      await c.update({ set: { user } });
    });

    expect(await stored()).toEqual(DEMOTED);
    expect(response.is).toBe("409 conflict");
    expect((await browser.post((c) => c.update({ set: { user: "guest, 1" } }))).is).toBe("200 ada");
  });

  it("other keys are saved", async () => {
    const { browser, demote, stored } = await openAsAdmin(framework);

    const response = await browser.post(async (c) => {
      await demote();
      await c.update({ set: { cart: "1" } });
    });

    expect(response.is).toBe("200 ada");
    expect(await stored()).toEqual({ ...DEMOTED, cart: "1" });
  });
});

it.for(["expectedVersion", "baseVersion"])("rejects an undefined %s", async (option) => {
  const { run } = await openAsAdmin();
  let error: unknown;

  await run(async (c) => {
    error = await c.update({ ...VISIT, [option]: undefined }).catch((thrown: unknown) => thrown);
  });

  expect(error).toMatchObject({ name: "InvalidArgumentError", option });
});

describe("a key that updateSubject has changed", () => {
  it.for<[string, UpdateOptions]>([
    ["a Map", { set: new Map(Object.entries(VISIT.set)) }],
    ["the value that the handler read", { set: { user: ADMIN.user } }],
    ["a removed key", { set: { trial: "yes" } }],
    ["the removal of a changed key", { remove: ["user"] }],
    ["the removal of an added key", { remove: ["banned"] }],
  ])("is refused twice with %s", async ([, change]) => {
    const { run, demote, stored } = await openAsAdmin();

    await run(async (c) => {
      await demote();
      expect(await outcomeOf(c.update(change))).toBe("409 conflict");
      expect(await outcomeOf(c.update(change))).toBe("409 conflict");
    });

    expect(await stored()).toEqual(DEMOTED);
  });

  it.for<[string, (c: RequestSession) => Promise<unknown>]>([
    ["require", (c) => reread(c, "guest")],
    ["an update of another key", (c) => c.update({ remove: ["cart"] })],
    ["an update with its own version", (c) => c.update({ baseVersion: 2 })],
    ["rotate", (c) => c.rotate({ trigger: "privilege-change" })],
  ])("is refused although %s has shown the new value", async ([, step]) => {
    const { run, demote, stored } = await openAsAdmin();

    await run(async (c) => {
      await demote();
      await step(c);
      expect(c.session?.attributes.get("user")).toBe("guest");
      expect(await outcomeOf(c.update(VISIT))).toBe("409 conflict");
    });

    expect(await stored()).toEqual(DEMOTED);
  });

  it("is refused if the demotion arrives during rotate", async () => {
    const { run, demote, stored, sessions } = await openAsAdmin();
    const rotate = sessions.rotate.bind(sessions);
    vi.spyOn(sessions, "rotate").mockImplementation(async (...call) => {
      await demote();
      return await rotate(...call);
    });

    await run(async (c) => {
      await c.rotate({ trigger: "privilege-change" });
      expect(await outcomeOf(c.update(VISIT))).toBe("409 conflict");
    });

    expect(await stored()).toEqual(DEMOTED);
  });

  it("is refused if only the result of an update with its own version shows the demotion", async () => {
    const { run, demote, stored, sessions } = await openAsAdmin();
    const update = sessions.update.bind(sessions);
    vi.spyOn(sessions, "update").mockImplementationOnce(async (...call) => {
      await demote();
      return await update(...call);
    });

    await run(async (c) => {
      await c.update({ baseVersion: 2 });
      expect(await outcomeOf(c.update(VISIT))).toBe("409 conflict");
    });

    expect(await stored()).toEqual(DEMOTED);
  });

  it("is refused if the request began with an older cached session", async () => {
    const { run, demote, stored, sessions, browser } = await openAsAdmin();
    const cached = await sessions.validate(browser.token);
    await demote();
    vi.spyOn(sessions, "validate").mockResolvedValueOnce(cached);

    await run(async (c) => {
      expect(c.session?.attributes.get("user")).toBe(ADMIN.user);
      expect(await outcomeOf(c.update(VISIT))).toBe("409 conflict");
    });

    expect(await stored()).toEqual(DEMOTED);
  });

  it("does not stop the other changes of its call", async () => {
    const { run, demote, stored } = await openAsAdmin();

    await run(async (c) => {
      await c.update({ set: { coupon: "1" } });
      await demote();
      const change = { set: { ...VISIT.set, cart: "1" }, remove: ["coupon", "banned"] };
      expect(await outcomeOf(c.update(change))).toBe("409 conflict");
      expect(Object.fromEntries(c.session?.attributes ?? [])).toEqual({ ...DEMOTED, cart: "1" });
    });

    expect(await stored()).toEqual({ ...DEMOTED, cart: "1" });
  });

  it("stays refused after a further updateSubject of another key", async () => {
    const { run, demote, stored, office } = await openAsAdmin();

    await run(async (c) => {
      await demote();
      await c.update({ set: { cart: "1" } });
      await office.updateSubject("ada", { set: { plan: "free" } });
      const outcomes = [VISIT, { set: { plan: "pro" } }, { set: { cart: "2" } }].map((change) =>
        outcomeOf(c.update(change)),
      );
      expect(await Promise.all(outcomes)).toEqual(["409 conflict", "409 conflict", "saved"]);
    });

    expect(await stored()).toEqual({ ...DEMOTED, cart: "2", plan: "free" });
  });

  it("accepts the stored value, as after the handler's own updateSubject", async () => {
    const { run, sessions, office, sessionId } = await openAsAdmin();

    await run(async (c) => {
      await sessions.updateSubject("ada", DEMOTION);
      expect(await outcomeOf(c.update(DEMOTION))).toBe("saved");
      await office.update(sessionId, { set: { user: "guest, 1 visit" } });
      expect(await outcomeOf(c.update(DEMOTION))).toBe("409 conflict");
    });
  });

  it("is refused without a bearer challenge", async () => {
    const { browser, demote } = await openAsAdmin();
    const headers = { authorization: `Bearer ${browser.token}` };

    const response = await browser.post((c) => demote().then(() => c.update(VISIT)), { headers });

    expect(response.is).toBe("409 conflict");
    expect(response.header("www-authenticate")).toBeUndefined();
  });
});

describe("a demotion to the value that the request first saw", () => {
  const OWNER = { set: { user: "owner" } };
  type Site = Awaited<ReturnType<typeof openAsAdmin>>;

  it.for<[string, (c: RequestSession, site: Site) => Promise<unknown>]>([
    ["wrote", (c) => c.update(OWNER)],
    ["wrote with its own version", (c) => c.update({ ...OWNER, expectedVersion: 1 })],
    [
      "reread",
      (c, { office }) => office.updateSubject("ada", OWNER).then(() => reread(c, "owner")),
    ],
    [
      "may have written",
      async (c, { sessions }) => {
        const update = sessions.update.bind(sessions);
        vi.spyOn(sessions, "update").mockImplementationOnce(async (...call) => {
          await update(...call);
          throw new SessionAuthorityError({
            message: "lost",
            reason: "timeout",
            applied: "unknown",
          });
        });
        expect(await outcomeOf(c.update(OWNER))).toBe("503 unavailable");
      },
    ],
  ])("holds against a promotion that the handler %s", async ([, promote]) => {
    const site = await openAsAdmin();

    await site.run(async (c) => {
      await promote(c, site);
      await site.office.updateSubject("ada", { set: ADMIN });
      await reread(c, ADMIN.user);
      expect(await outcomeOf(c.update(OWNER))).toBe("409 conflict");
    });

    expect(await site.stored()).toEqual(ADMIN);
  });
});

describe("update", () => {
  it("makes further calls only after a conflict, and only once", async () => {
    const { run, demote, sessions, office, sessionId } = await openAsAdmin();
    const spies = [vi.spyOn(sessions, "update"), vi.spyOn(sessions, "get")];
    async function callsOf(c: RequestSession, id: string): Promise<number[]> {
      for (const spy of spies) spy.mockClear();
      await c.update({ set: { id } });
      return spies.map(({ mock }) => mock.calls.length);
    }

    await run(async (c) => {
      await office.update(sessionId, { set: { id: "another request's" } });
      expect(await callsOf(c, "1")).toEqual([1, 0]);
      await demote();
      expect(await callsOf(c, "2")).toEqual([2, 1]);
      expect(await callsOf(c, "3")).toEqual([1, 0]);
    });
  });

  it("keeps the errors of explicit versions, and writes nothing then", async () => {
    const { run, demote, stored } = await openAsAdmin();

    await run(async (c) => {
      await demote();
      for (const version of [{ baseVersion: 1 }, { expectedVersion: 1 }])
        expect(await outcomeOf(c.update({ set: { cart: "1" }, ...version }))).toBe(
          "version-conflict",
        );
    });

    expect(await stored()).toEqual(DEMOTED);
  });

  it.for(["baseVersion", "expectedVersion"])(
    "writes a changed key with a current %s, and still refuses it without",
    async (option) => {
      const { run, demote, stored, office, sessionId } = await openAsAdmin();

      await run(async (c) => {
        await demote();
        const { version } = await office.get(sessionId);
        await c.update({ set: { user: "guest, 1 visit" }, [option]: version });
        expect(await outcomeOf(c.update(VISIT))).toBe("409 conflict");
      });

      expect(await stored()).toEqual({ ...DEMOTED, user: "guest, 1 visit" });
    },
  );

  it("starts again from the session of a login", async () => {
    const { run, demote, stored, office } = await openAsAdmin();

    await run(async (c) => {
      await demote();
      expect(await outcomeOf(c.update(VISIT))).toBe("409 conflict");
      const { session } = await c.login({ subject: "bob", attributes: ADMIN });
      await c.update(VISIT);
      await office.updateSubject("bob", DEMOTION);
      expect(await outcomeOf(c.update(VISIT))).toBe("409 conflict");
      expect(await stored(session.sessionId)).toEqual(DEMOTED);
    });
  });

  it("saves a guest's keys, and protects them after the guest's login", async () => {
    const { run, stored, office, browser } = await openAsAdmin();
    await browser.post((c) => c.logout());

    await run(async (c) => {
      await c.ensureAnySession();
      await c.update({ set: ADMIN });
      const { session } = await c.login({ subject: "bob" });
      await office.updateSubject("bob", DEMOTION);
      expect(await outcomeOf(c.update(VISIT))).toBe("409 conflict");
      expect(await stored(session.sessionId)).toEqual(DEMOTED);
    });
  });

  it("protects a session that the request has recovered", async () => {
    const { browser, clock, sessions } = await openSite(onNode, {
      cookie: { recoveryPath: "/recover" },
    });
    await browser.logIn({ attributes: ADMIN, policy: "recoverable", idleTimeoutMs: 60_000 });
    clock.shiftMs += 600_000;

    const response = await browser.post(
      async (c) => {
        await c.recover();
        await sessions.updateSubject("ada", DEMOTION);
        await c.update(VISIT);
      },
      { path: "/recover" },
    );

    expect(response.is).toBe("409 conflict");
    expect(Object.fromEntries((await browser.session()).attributes)).toEqual(DEMOTED);
  });

  it("responds with 401 if the session ends before the conflict is resolved", async () => {
    const { run, demote, sessions, office } = await openAsAdmin();
    vi.spyOn(sessions, "get").mockImplementation(async (id) => {
      await office.revokeSubject("ada");
      return await office.get(id);
    });

    await run(async (c) => {
      await demote();
      expect(await outcomeOf(c.update(VISIT))).toBe("401 not-found");
    });
  });

  it("resolves a conflict with the roles validator and issuer, and saves private attributes", async () => {
    const [key, readerKey] = [newServiceKey(), newServiceKey()];
    const { address } = await deployment.startAuthority({
      configuration: {
        policies: { default: { max_private_attribute_bytes: 1_000 } },
        ...callersSection([
          { name: "shop", roles: ["validator", "issuer"], tenants: "*", key },
          { name: "reader", roles: ["auditor", "private-reader"], tenants: "*", key: readerKey },
        ]),
      },
    });
    const sessions = connect(address, undefined, key);
    const browser = new Browser([await startApplication(onNode, sessions, {})]);
    await browser.logIn({ attributes: ADMIN });

    const response = await browser.post(async (c) => {
      await sessions.updateSubject("ada", DEMOTION);
      await c.update({ setPrivate: { user: "secret" }, requestId: "once" });
    });

    expect(response.is).toBe("200 ada");
    const { sessionId } = await browser.session();
    const secrets = await connect(address, undefined, readerKey).getPrivate(sessionId);
    expect(secrets.get("user")).toBe("secret");
  });
});

it("a WebSocket keeps saving its own keys through role changes, and never the role", async () => {
  const { browser, sessions, office, sessionId, stored } = await openAsAdmin();
  const admitted = Promise.withResolvers<RequestSession | undefined>();
  const sockets = new WebSocketServer({ noServer: true });
  const server = createServer().on("upgrade", (request, socket, head: Buffer) => {
    admitted.resolve(
      coatcheck(sessions)
        .upgrade(request, socket)
        .finally(() => {
          sockets.handleUpgrade(request, socket, head, () => undefined);
        }),
    );
  });
  const { port, close } = await serve(server);
  const ws = new WebSocket(`ws://127.0.0.1:${port}`, {
    origin: `http://127.0.0.1:${port}`,
    headers: { cookie: `__Host-session=${browser.token}` },
  });
  onTestFinished(() => {
    ws.terminate();
    close();
  });
  await once(ws, "open");
  const c = (await admitted.promise) ?? expect.fail("the handshake was refused");

  // More rounds than one write has attempts.
  for (let round = 1; round <= 10; round++) {
    await office.update(sessionId, { set: { room: "of another tab" } });
    await c.update({ set: { room: `before ${round}` } });
    await office.updateSubject("ada", { set: { user: `guest ${round}` } });
    await c.update({ set: { room: `after ${round}` } });
    expect(await outcomeOf(c.update(VISIT))).toBe("409 conflict");
  }

  expect(await stored()).toEqual({ ...ADMIN, user: "guest 10", room: "after 10" });
});
