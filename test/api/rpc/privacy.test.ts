import { createHash, randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { systemClock } from "#server/base/clock.ts";
import { floorMillis } from "#server/session/codec/convert.ts";
import { TRIM_MARGIN_MS } from "#server/store/reaper.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import { Device, ImportOutcome, RotationTrigger, ValidationOutcome } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { exchange, importOne } from "../../kit/clients/migration.ts";
import { erase, exportAll, exportPage } from "../../kit/clients/privacy-calls.ts";
import { claims, revokeProvider } from "../../kit/clients/provider-calls.ts";
import { type SessionApi, failure } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const DAY_MS = 86_400_000;
const device = Device.create({ ipAddress: "192.0.2.77", userAgent: "Canary/1.0" });
const policies = {
  default: { max_private_attribute_bytes: 100, history_versions: 2, recovery_window: "1h" },
  many: { max_sessions_per_subject: 0 },
  audited: { retention: "5d" },
};

/** Starts an authority. Its subject is unique, because the store may be shared. */
async function start() {
  const limits = { audit_retention: "2d", log_retention: "3d", creates_per_subject_max: 0 };
  const intercept: Intercept = {};
  const authority = await deployment.startAuthority({
    configuration: { policies, limits },
    createStore: wrappedStore(intercept),
  });
  const { api } = authority;
  const subject = randomUUID();
  async function create(request: Parameters<SessionApi["create"]>[0] = {}) {
    const created = await api.create({ subject, device, ...request });
    return { ...created, sessionId: created.session?.sessionId ?? "" };
  }
  async function logIn() {
    const anonymous = await create({ subject: "" });
    const trigger = RotationTrigger.LOGIN;
    const bound = await api.rotate({ token: anonymous.token, trigger, bindSubject: subject });
    return { anonymous, bound: { ...bound, sessionId: bound.session?.sessionId ?? "" } };
  }
  function useKey(id: string): void {
    const file = join(deployment.folder(), id);
    writeFileSync(file, createHash("sha256").update(id).digest("base64"));
    authority.reconfigure({
      policies,
      limits,
      encryption: { keys: [{ id, file }], write_key: id },
    });
  }
  async function outcomes(...sessions: { token: string }[]) {
    const replies = await Promise.all(sessions.map(({ token }) => api.validate(token)));
    return [...new Set(replies.map(({ outcome }) => outcome))];
  }
  function run(args: string[], input?: string) {
    return runCli(["--target", authority.address, "subjects", ...args], {}, input);
  }
  return { authority, api, intercept, subject, create, logIn, useKey, outcomes, run };
}

describe("ExportSubject", () => {
  it("returns active, ended and replaced anonymous sessions, and nobody else's", async () => {
    const { api, subject, create, logIn } = await start();
    const ended = await create({
      attributes: new Map([["cart", "1"]]),
      privateAttributes: new Map([["refresh_token", "a-credential"]]),
    });
    await api.update({ sessionId: ended.sessionId, set: new Map([["cart", "2"]]) });
    await api.revoke({ target: { $case: "sessionId", value: ended.sessionId } });
    const { anonymous, bound } = await logIn();
    await create({ tenantId: "globex" });

    const { sessions, events } = await exportAll(api, subject);

    expect([...sessions.keys()].sort()).toEqual(
      [ended, anonymous, bound].map(({ sessionId }) => sessionId).sort(),
    );
    expect(sessions.get(ended.sessionId)).toMatchObject({
      session: { device, attributes: new Map([["cart", "2"]]) },
      history: { entries: [{ attributes: new Map([["cart", "1"]]) }] },
      privateAttributeNames: ["refresh_token"],
    });
    expect(events.map(({ method }) => method.split("/")[1])).toEqual([
      ...["RotateSession", "RevokeSession", "UpdateSession", "CreateSession"],
    ]);
  });

  it("pages through many sessions", async () => {
    const { api, subject, create } = await start();
    const created = [];
    for (let count = 0; count < 150; count += 1) created.push(await create({ policy: "many" }));

    expect((await exportPage(api, { subject })).sessions.length).toBeLessThan(150);
    const { sessions } = await exportAll(api, subject);
    expect([...sessions.keys()].sort()).toEqual(created.map(({ sessionId }) => sessionId).sort());
    expect(await erase(api, { subject })).toMatchObject({ sessionsErased: 150n });
  });

  it("returns no other user's session for an edited page token, and rejects a malformed one", async () => {
    const { api, subject, create } = await start();
    const other = await create({ subject: randomUUID() });

    const page = await exportPage(api, { subject, pageToken: `s.end.${other.sessionId}` });

    expect(page.sessions).toEqual([]);
    for (const pageToken of ["x", "s.end.x", `s.1-${"9".repeat(20)}`, "a.x"]) {
      const { metadata } = await failure(exportPage(api, { subject, pageToken }));
      expect(metadata).toMatchObject({ field: "page_token" });
    }
  });
});

describe("EraseSubject", () => {
  it("deletes all of a subject's records, and nobody else's", async () => {
    const { api, subject, create, logIn, outcomes } = await start();
    const provider = claims({ subject, sessionId: randomUUID() });
    const [live, ended] = [await create({ provider }), await create()];
    await api.revoke({ target: { $case: "sessionId", value: ended.sessionId } });
    const { anonymous, bound } = await logIn();
    const others = [await create({ subject: randomUUID() }), await create({ subject: "" })];
    const namesake = await create({ tenantId: "globex" });

    expect(await erase(api, { subject })).toMatchObject({ sessionsErased: 4n, newerSessions: 0n });

    expect(await outcomes(live, ended, anonymous, bound)).toEqual([ValidationOutcome.NOT_FOUND]);
    expect(await api.recover({ recoveryToken: live.recoveryToken })).toMatchObject({ token: "" });
    expect((await exportAll(api, subject)).sessions.size).toBe(0);
    expect(await revokeProvider(api, provider)).toEqual([]);
    expect(await outcomes(...others)).toEqual([ValidationOutcome.VALID]);
    expect((await api.get(namesake.sessionId)).session?.ended).toBeUndefined();
  });

  it("makes caches drop the sessions, and reports when the longest retention ends", async () => {
    const { authority, api, subject, create } = await start();
    const { token } = await create();
    const client = deployment.sdk(authority);
    await client.ready();
    expect((await client.validate(token)).kind).toBe("valid");
    const beforeMs = systemClock.wallMs();

    const { completeAt } = await erase(api, { subject });

    await eventually(async () => (await client.validate(token)).kind === "invalid");
    const waitMs = (completeAt ? floorMillis(completeAt) : 0) - beforeMs - TRIM_MARGIN_MS;
    expect(Math.round(waitMs / DAY_MS)).toBe(5);
  });

  it("does not let a retried login, an import or an exchange bring a session back", async () => {
    const { api, subject, create } = await start();
    const old = { tenantId: "acme", foreignId: randomUUID() };
    const login = { requestId: randomUUID() };
    await create(login);
    await importOne(api, old, { session: { subject } });

    await erase(api, { subject });

    expect(await failure(create(login))).toMatchObject({ reason: "REQUEST_SUPERSEDED" });
    const again = await importOne(api, old, { session: { subject } });
    expect(again.outcome).not.toBe(ImportOutcome.IMPORTED);
    expect(await exchange(api, old)).toMatchObject({ token: "" });
    expect((await exportAll(api, subject)).sessions.size).toBe(0);
  });

  it("rejects an empty subject, which would mean every anonymous session", async () => {
    const { api } = await start();

    for (const call of [erase, exportPage]) {
      expect((await failure(call(api, { subject: "" }))).metadata).toMatchObject({
        field: "subject",
      });
    }
  });
});

describe("an interrupted EraseSubject", () => {
  it.each([1, 2, 3])(
    "revives nothing if deletion %i fails, and its retry finishes",
    async (nth) => {
      const { api, intercept, subject, create, logIn, outcomes } = await start();
      const { anonymous, bound } = await logIn();
      const sessions = [anonymous, bound, await create()];
      const request = { subject, requestId: randomUUID() };
      let deletions = 0;
      intercept.before = (method) => {
        if (method === "erase" && (deletions += 1) === nth) {
          throw new StoreUnavailableError("Redis is unreachable", "no");
        }
      };

      expect(await failure(erase(api, request))).toMatchObject({ reason: "STORE_OUTCOME_UNKNOWN" });
      expect(await outcomes(...sessions)).not.toContain(ValidationOutcome.VALID);
      const newer = await create();

      expect(await erase(api, request)).toMatchObject({ newerSessions: 1n });
      expect(await outcomes(...sessions)).toEqual([ValidationOutcome.NOT_FOUND]);
      expect(await outcomes(newer)).toEqual([ValidationOutcome.VALID]);
    },
  );

  it("continues from a page token, but starts over under another cutoff", async () => {
    const { api, subject, create, outcomes } = await start();
    const sessions = [await create(), await create()];
    const request = { subject, requestId: randomUUID(), pageSize: 1 };
    const first = await erase(api, request);
    const pageToken = first.nextPageToken;
    const newer = await create();

    expect(first).toMatchObject({ sessionsErased: 2n, completeAt: undefined });
    expect(await erase(api, { ...request, pageSize: 0, pageToken })).toMatchObject({
      revision: first.revision,
      nextPageToken: "",
    });
    expect(await outcomes(newer)).toEqual([ValidationOutcome.VALID]);
    await erase(api, { subject, pageToken });
    expect(await outcomes(...sessions, newer)).toEqual([ValidationOutcome.NOT_FOUND]);
    expect(await failure(erase(api, { subject, pageSize: 1, requestId: "" }))).toMatchObject({
      metadata: { field: "request_id" },
    });
    expect(await failure(erase(api, { subject, pageToken: "next" }))).toMatchObject({
      metadata: { field: "page_token" },
    });
  });

  it("revokes an anonymous session whose login stopped before replacing it", async () => {
    const { api, intercept, subject, create, outcomes } = await start();
    const anonymous = await create({ subject: "" });
    intercept.before = (method) => {
      if (method === "replace") throw new StoreUnavailableError("Redis is unreachable", "no");
    };
    const trigger = RotationTrigger.LOGIN;
    await failure(api.rotate({ token: anonymous.token, trigger, bindSubject: subject }));
    expect(await outcomes(anonymous)).toEqual([ValidationOutcome.VALID]);

    expect(await erase(api, { subject })).toMatchObject({ sessionsErased: 2n });

    expect(await outcomes(anonymous)).toEqual([ValidationOutcome.NOT_FOUND]);
  });
});

describe("coatcheck subjects", () => {
  it("exports JSON without credentials, and erases only after a confirmation", async () => {
    const { subject, create, outcomes, run } = await start();
    const attributes = new Map([["note", "\u001b[2J"]]);
    const privateAttributes = new Map([["refresh_token", "a-credential"]]);
    const session = await create({ attributes, privateAttributes });

    const { stdout } = await run(["export", "acme", subject]);
    expect(JSON.parse(stdout)).toMatchObject({
      subject,
      sessions: [{ ip_address: "192.0.2.77", attributes: Object.fromEntries(attributes) }],
      audit_events: [{ method: "CreateSession" }],
    });
    for (const unwanted of ["a-credential", session.token, "\u001b"]) {
      expect(stdout).not.toContain(unwanted);
    }

    expect(await run(["erase", "acme", subject], "yes\n")).toMatchObject({ code: 1 });
    expect(await outcomes(session)).toEqual([ValidationOutcome.VALID]);
    const erased = await run(["erase", "acme", subject], "erase\n");
    expect(erased.stdout).toMatch(/sessions_erased +1\n[^]*name the subject until \d{4}-/);
    expect(await outcomes(session)).toEqual([ValidationOutcome.NOT_FOUND]);
    expect(erased.stderr).not.toContain("No stored session");
    expect((await run(["erase", "acme", subject, "--yes"])).stderr).toContain("No stored session");
  });

  it("reports attributes that it cannot decrypt, and erases them without the key", async () => {
    const { api, subject, create, useKey, run } = await start();
    useKey("lost");
    const { sessionId } = await create({ attributes: new Map([["cart", "1"]]) });
    const { sessions } = await exportAll(api, subject);
    expect(sessions.get(sessionId)?.session?.attributes.get("cart")).toBe("1");
    useKey("other");

    const exported = await run(["export", "acme", subject]);

    expect(exported.code).toBe(1);
    expect(JSON.parse(exported.stdout)).toMatchObject({ sessions: [{ unreadable: true }] });
    expect(await erase(api, { subject })).toMatchObject({ sessionsErased: 1n });
  });
});
