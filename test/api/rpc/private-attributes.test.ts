import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { inspect } from "node:util";

import { ROLES } from "#server/configuration/callers/caller.ts";
import type { Store } from "#server/store/store.ts";
import { ListAuditEventsRequest, RotationTrigger, SessionState } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { importOne } from "../../kit/clients/migration.ts";
import { failure, invoke, reencrypt, type SessionApi } from "../../kit/clients/session-api.ts";
import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { keyedConfiguration } from "../../kit/deployment/encryption-keys.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { storeUnderTest } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const SECRET = "canary-8xLOxBtZp8";
const privateAttributes = new Map([["refresh_token", SECRET]]);
const policies = {
  default: { max_private_attribute_bytes: 100, history_versions: 2 },
  brief: { max_private_attribute_bytes: 100, idle_timeout: "1s", recovery_window: "1h" },
};

/** Starts an authority with an archive. Its subject is unique, because the store may be shared. */
async function start(sections: object = {}) {
  const archivePath = join(deployment.folder(), "ended.jsonl");
  let store: Store | undefined;
  const authority = await deployment.startAuthority({
    configuration: { policies, ...sections },
    archivePath,
    createStore: (options) => (store = storeUnderTest.create(options)),
  });
  const { api } = authority;
  function useKeys(ids: readonly string[], write?: string): void {
    authority.reconfigure({ ...keyedConfiguration(deployment, { ids, write }), policies });
  }
  async function create(request: Parameters<SessionApi["create"]>[0] = {}) {
    const created = await api.create({ subject, privateAttributes, ...request });
    return { ...created, sessionId: created.session?.sessionId ?? "" };
  }
  async function read(sessionId = "") {
    return (await api.get(sessionId, { includePrivate: true })).privateAttributes?.entries;
  }
  async function stored(sessionId: string) {
    const record = await store?.sessions.read(sessionId, undefined, { privateData: true });
    return record?.privateData?.toString("latin1");
  }
  const subject = randomUUID();
  return { api, address: authority.address, archivePath, subject, useKeys, create, read, stored };
}

describe("private attributes", () => {
  it("appear in no response, audit entry or archive line unless they are requested", async () => {
    const { api, archivePath, subject, create, read } = await start();
    const created = await create();
    const { sessionId, token } = created;

    const responses = [
      created,
      await api.update({
        sessionId,
        setPrivate: new Map([["id_token", SECRET]]),
        invalidateCaches: true,
      }),
      await api.validate(token),
      await api.batch([{ token }]),
      await api.get(sessionId, { includeHistory: true }),
      await api.list({ subject }),
      await api.find({ tenantId: "acme" }),
      await api.rotate({ token, trigger: RotationTrigger.REAUTHENTICATION, aal: 2 }),
      await api.revokeSubject({ subject }),
      await invoke(api.admin.listAuditEvents.bind(api.admin), ListAuditEventsRequest.create()),
    ];
    const archive = await eventually(() => {
      const text = readFileSync(archivePath, { encoding: "utf8", flag: "a+" });
      return text.includes(sessionId) && text;
    });

    expect(inspect(responses, { depth: null }) + archive).not.toMatch(/canary|refresh_token/);
    expect(await read(sessionId)).toEqual(new Map([...privateAttributes, ["id_token", SECRET]]));
  });

  it("can be read only with the role private-reader, and only in the caller's tenants", async () => {
    const callers = [
      {
        name: "other-roles",
        roles: ROLES.filter((role) => role !== "private-reader"),
        tenants: "*" as const,
      },
      { name: "reader", roles: ["issuer", "private-reader"], tenants: ["acme"] },
    ].map((caller) => ({ ...caller, key: newServiceKey() }));
    const { address, subject } = await start(callersSection(callers));
    const [other, reader] = callers.map(({ key }) => deployment.api(address, { serviceKey: key }));
    if (other === undefined || reader === undefined) expect.unreachable();
    const own = (await other.create({ subject, privateAttributes })).session?.sessionId ?? "";
    const foreign = await other.create({ subject, tenantId: "globex", privateAttributes });
    const request = { includePrivate: true };

    expect((await reader.get(own, request)).privateAttributes?.entries).toEqual(privateAttributes);
    expect((await failure(other.get(own, request))).reason).toBe("CALLER_NOT_ALLOWED");
    expect((await failure(reader.get(foreign.session?.sessionId ?? "", request))).reason).toBe(
      "SESSION_NOT_FOUND",
    );
  });

  it("are refused until the policy enables them, with the setting to change", async () => {
    const { api, subject, create } = await start();
    const { session, token } = await api.create({ subject: "", policy: "web" });

    const failures = [
      await failure(create({ policy: "web" })),
      await failure(
        api.update({ sessionId: session?.sessionId ?? "", setPrivate: privateAttributes }),
      ),
      await failure(
        api.rotate({
          token,
          trigger: RotationTrigger.LOGIN,
          bindSubject: subject,
          privateAttributes,
        }),
      ),
    ];

    for (const { message } of failures) {
      expect(message).toContain("set policies.web.max_private_attribute_bytes");
    }
  });

  it("can be imported, may have denied names, and are filtered like attributes", async () => {
    const { api, subject } = await start();
    const password = new Map([["smtp/password", SECRET]]);
    const session = { subject, privateAttributes: new Map([...privateAttributes, ...password]) };

    const { sessionId } = await importOne(
      api,
      { tenantId: "acme", foreignId: randomUUID() },
      { session },
    );

    const read = await api.get(sessionId, { includePrivate: true, attributePrefix: "smtp/" });
    expect(read.privateAttributes?.entries).toEqual(password);
  });
});

describe("an update of private attributes", () => {
  it("is applied together with one of attributes, or not at all", async () => {
    const { api, create, read } = await start();
    const { sessionId } = await create();
    const update = { sessionId, set: new Map([["a", "1"]]), removePrivate: ["refresh_token"] };

    const refused = await failure(
      api.update({ ...update, setPrivate: new Map([["b", "x".repeat(100)]]) }),
    );
    expect(refused.message).toContain("raise policies.default.max_private_attribute_bytes");
    expect(await read(sessionId)).toEqual(privateAttributes);

    expect(await api.update({ ...update, expectedVersion: 1n })).toMatchObject({
      privateApplied: true,
      session: { version: 2n, attributes: update.set },
    });
    expect(await read(sessionId)).toEqual(new Map());
  });

  it("increments the version even for an equal value, but not on a retry", async () => {
    const { api, create } = await start();
    const { sessionId } = await create();
    const update = { sessionId, setPrivate: privateAttributes, requestId: "r" };

    await api.update(update);

    expect((await api.update(update)).session?.version).toBe(2n);
    const other = { ...update, setPrivate: new Map([["refresh_token", "other"]]) };
    expect((await failure(api.update(other))).reason).toBe("REQUEST_ID_REUSED");
  });
});

describe("encrypted private attributes (S-58)", () => {
  it("are inherited and merged at login, and inherited by a recovery", async () => {
    const { api, subject, useKeys, create, read, stored } = await start();
    useKeys(["a"], "a");
    const { token } = await create({
      subject: "",
      privateAttributes: new Map([["verifier", "v"]]),
    });
    const provider = {
      issuer: "i",
      clientId: "c",
      subject,
      sessionId: "",
      issuedAt: { seconds: 1n, nanos: 0 },
    };

    const bound = await api.rotate({
      token,
      trigger: RotationTrigger.LOGIN,
      bindSubject: subject,
      policy: "brief",
      privateAttributes,
      provider,
    });
    await eventually(
      async () =>
        (await api.get(bound.session?.sessionId ?? "")).session?.state === SessionState.EXPIRED,
    );
    const { session } = await api.recover({ recoveryToken: bound.recoveryToken });

    expect(bound.privateApplied).toBe(true);
    expect(session?.provider).toEqual(provider);
    expect(await read(session?.sessionId)).toEqual(
      new Map([...privateAttributes, ["verifier", "v"]]),
    );
    expect(await stored(session?.sessionId ?? "")).not.toContain(SECRET);
  });

  it("are encrypted, moved to a new key and decrypted by re-encryption", async () => {
    const { api, useKeys, create, read, stored } = await start();
    const { sessionId, token } = await create();

    useKeys(["a"], "a");
    await reencrypt(api, "a");
    expect(await stored(sessionId)).not.toContain(SECRET);
    await api.update({ sessionId, setPrivate: privateAttributes });
    expect(await stored(sessionId)).not.toContain(SECRET);

    useKeys(["b"], "b");
    expect((await failure(read(sessionId))).reason).toBe("KEY_UNAVAILABLE");
    expect((await api.validate(token)).session?.sessionId).toBe(sessionId);
    useKeys(["a", "b"], "b");
    await reencrypt(api, "b");
    useKeys(["b"]);
    expect(await read(sessionId)).toEqual(privateAttributes);

    await reencrypt(api, "");
    expect(await stored(sessionId)).toContain(SECRET);
  });
});
