import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";

import type { Authority } from "#server/authority/create-authority.ts";
import { systemClock } from "#server/base/clock.ts";
import { methodByPath, type MethodName, RPC_METHODS } from "#server/calls/method-table.ts";
import { ROLES } from "#server/configuration/callers/caller.ts";
import {
  AdminServiceService,
  BatchRevokeSessionsRequest,
  BatchValidateSessionsResponse,
  CreateSessionRequest,
  EraseSubjectRequest,
  FindSessionsRequest,
  GetSessionRequest,
  GetStatsRequest,
  ListAuditEventsRequest,
  ListAuditEventsResponse,
  ListSessionsRequest,
  ListWatchersRequest,
  RecoverSessionRequest,
  RecoverSessionResponse,
  ReportRefusalsRequest,
  RevocationReason,
  RevocationServiceService,
  RevokeAllSessionsRequest,
  RevokeProviderSessionsRequest,
  RevokeSessionRequest,
  RevokeSessionResponse,
  RevokeSubjectSessionsRequest,
  RevokeTenantSessionsRequest,
  RotateSessionRequest,
  RotateSessionResponse,
  RotationTrigger,
  SessionServiceService,
  SetIncidentModeRequest,
  StreamSyncsRequest,
  StreamValidationsRequest,
  StreamValidationsResponse,
  SyncRevocationsRequest,
  TouchSessionsRequest,
  TouchSessionsResponse,
  UpdateSessionRequest,
  UpdateSubjectSessionsRequest,
  ValidateSessionRequest,
  ValidateSessionResponse,
  ValidationOutcome,
  WatchRevocationsRequest,
} from "@coatcheck/proto";
import { Client, credentials, type ServiceError, status as GrpcCode } from "@grpc/grpc-js";
import { beforeAll, describe, expect, it } from "vitest";

import { claims } from "../../kit/clients/provider-calls.ts";
import { readFailure } from "../../kit/clients/session-api.ts";
import type { Write } from "../../kit/clients/write-stream.ts";
import {
  bearer,
  callersSection,
  newServiceKey,
  type TestCaller,
} from "../../kit/deployment/callers.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

// Calls every method × (seven roles and no caller) × (own tenant, foreign tenant) on a real
// connection, and compares the result with the permission table (S-27, S-28).

const METHODS = {
  ...SessionServiceService,
  ...RevocationServiceService,
  ...AdminServiceService,
};
const NAMES = Object.keys(METHODS) as MethodName[];
const CALLERS = [...ROLES, "none"] as const;
const TENANTS = ["match", "mismatch"] as const;

type Cell = readonly [
  method: MethodName,
  role: (typeof CALLERS)[number],
  tenant: (typeof TENANTS)[number],
];

const CELLS: Cell[] = NAMES.flatMap((method) =>
  CALLERS.flatMap((role) => TENANTS.map((tenant): Cell => [method, role, tenant])),
);

interface CallResult {
  readonly code: string;
  readonly reason: string;
  readonly bytes: Buffer;
}

const keys = new Map<string, string>();
/** For each tenant, the recovery token of a session that has reached its idle timeout. */
const recoveryTokens = new Map<string, string>();
let authority: Authority;
let client: Client;

const suite = suiteDeployment();

beforeAll(async () => {
  const callers = ROLES.flatMap((role): TestCaller[] => [
    { name: `${role}-of-acme`, roles: [role], tenants: ["acme"], key: newServiceKey() },
    { name: `${role}-of-all`, roles: [role], tenants: "*", key: newServiceKey() },
  ]);
  callers.push({ name: "root", roles: ROLES, tenants: "*", key: newServiceKey() });
  for (const { name, key } of callers) keys.set(name, String(key));
  let aheadMs = 0;
  authority = await suite.startAuthority({
    configuration: {
      ...callersSection(callers),
      policies: {
        bound: { binding: { ip_address: "enforce" } },
        brief: { idle_timeout: "1s", recovery_window: "60m" },
      },
    },
    clock: { ...systemClock, wallMs: () => systemClock.wallMs() + aheadMs },
  });
  client = suite.use(new Client(authority.address, credentials.createInsecure()));
  for (const tenant of ["acme", "globex"]) {
    recoveryTokens.set(tenant, (await newSession(tenant, "idle", "brief")).recoveryToken);
  }
  aheadMs = 1_000;
});

// This comes first, because the denials of the other tests can fill the audit queue, which then drops
// entries.
describe("a validation", () => {
  it("from another device than the session's is refused and recorded, whatever a proxy says (S-31, S-32)", async () => {
    const binding = { ipAddress: "192.0.2.1", userAgent: "", deviceId: "" };
    const created = CreateSessionRequest.create({
      tenantId: "acme",
      subject: "bound",
      policy: "bound",
      device: { id: "", name: "", ipAddress: "192.0.2.1", userAgent: "" },
    });
    const { bytes } = await call("createSession", created, keys.get("root"));
    const { token } = SessionServiceService.createSession.responseDeserialize(bytes);
    async function outcome(ipAddress: string, forwarded: string): Promise<ValidationOutcome> {
      const metadata = bearer(keys.get("validator-of-acme"));
      metadata.set("x-forwarded-for", forwarded);
      const request = ValidateSessionRequest.create({
        tenantId: "acme",
        token,
        binding: { ...binding, ipAddress },
      });
      const result = await send("validateSession", request, metadata);
      return ValidateSessionResponse.decode(result.bytes).outcome;
    }

    expect(await outcome("192.0.2.1", "203.0.113.9")).toBe(ValidationOutcome.VALID);
    expect(await outcome("203.0.113.9", "192.0.2.1")).toBe(ValidationOutcome.BINDING_MISMATCH);
    expect(await outcome("", "192.0.2.1")).toBe(ValidationOutcome.BINDING_MISMATCH);

    const items = ["192.0.2.1", "203.0.113.9"].map((ipAddress) =>
      ValidateSessionRequest.create({
        tenantId: "acme",
        token,
        binding: { ...binding, ipAddress },
      }),
    );
    await call("batchValidateSessions", { items }, keys.get("validator-of-acme"));
    const { session } = SessionServiceService.createSession.responseDeserialize(bytes);
    const sessionId = session?.sessionId ?? "";
    const listing = ListAuditEventsRequest.create({ tenantId: "acme", sessionId });
    async function recorded(): Promise<object[]> {
      const result = await call("listAuditEvents", listing, keys.get("auditor-of-acme"));
      const { events } = ListAuditEventsResponse.decode(result.bytes);
      return events.filter(({ method }) => method.includes("Validate"));
    }
    const service = "coatcheck.v1.SessionService";
    const expected = {
      caller: "validator-of-acme",
      tenantId: "acme",
      sessionId,
      reasonAdmin: "BINDING_MISMATCH",
      statusCode: 0,
    };
    await eventually(async () => (await recorded()).length === 3);
    expect(await recorded()).toMatchObject(
      ["BatchValidateSessions", "ValidateSession", "ValidateSession"].map((method) => ({
        ...expected,
        method: `${service}/${method}`,
      })),
    );
  });
});

describe("the table of methods and roles", () => {
  it("has a row for every method of the contract and no other", () => {
    expect(Object.keys(RPC_METHODS).sort()).toEqual([...NAMES].sort());
    for (const name of NAMES) {
      expect(methodByPath(METHODS[name].path)).toBe(RPC_METHODS[name]);
    }
  });

  it("allows each method to some roles, but not to all", () => {
    for (const { roles } of Object.values(RPC_METHODS)) {
      expect(roles.length).toBeGreaterThan(0);
      expect(new Set<string>(roles).size).toBeLessThan(ROLES.length);
    }
  });

  it("matches docs/operations/access.md", () => {
    const page = readFileSync(
      new URL("../../../docs/operations/access.md", import.meta.url),
      "utf8",
    );
    const documented = [...page.matchAll(/^\| `(\w+)` +\| ([a-z, ]+?) +\| `(\w+)` +\|$/gm)];

    const table = NAMES.map((name) => [
      name.charAt(0).toUpperCase() + name.slice(1),
      RPC_METHODS[name].roles.join(", "),
      RPC_METHODS[name].tenants,
    ]);
    expect(documented.map(([, ...cells]) => cells).sort()).toEqual(table.sort());
  });

  it("is tested in every cell", () => {
    expect(CELLS).toHaveLength(NAMES.length * 8 * 2);
    expect(CELLS.length).toBeGreaterThanOrEqual(200);
  });
});

describe("a call", () => {
  it.each(CELLS)("%s by %s with a tenant that is a %s", async (method, role, tenant) => {
    const row = RPC_METHODS[method];
    const isDeployment = row.tenants === "deployment";
    // A call that affects all tenants requires a caller with access to all tenants.
    const scope = isDeployment && tenant === "match" ? "all" : "acme";
    const request = await requestFor(method, isDeployment ? "acme" : tenantId(tenant));

    const result = await call(method, request, keys.get(`${role}-of-${scope}`));

    if (role === "none") {
      expect(result).toMatchObject({ code: "UNAUTHENTICATED", reason: "CALLER_UNKNOWN" });
    } else if (!(row.roles as readonly string[]).includes(role)) {
      expect(result).toMatchObject(NOT_ALLOWED);
    } else if (tenant === "match") {
      expect(result.code).toMatch(/^(OK|UNIMPLEMENTED)$/);
    } else {
      expectNoForeignData(method, result);
    }
  });

  it("for the audit events of all tenants is denied to a single-tenant caller", async () => {
    const request = ListAuditEventsRequest.create();

    expect(await call("listAuditEvents", request, keys.get("auditor-of-acme"))).toMatchObject(
      NOT_ALLOWED,
    );
  });

  // Only the exact tenant id is authorized, not one that resembles it or the empty id.
  const LOOKALIKES = ["", "ACME", "Acme", " acme", "acme ", "acme\0", "acme\n", "acme,globex", "*",
    "\u0430cme", "acm\u0065\u0301", "\uff41cme", "ac\u200dme", "acme\ufffd", "__proto__"]; // prettier-ignore
  const TENANT_METHODS = NAMES.filter((name) =>
    ["field", "optional", "filter"].includes(RPC_METHODS[name].tenants),
  );

  it.each(TENANT_METHODS)(
    "%s of a tenant that only looks like the caller's is refused",
    async (method) => {
      const request = await requestFor(method, "acme");
      const role = RPC_METHODS[method].roles[0] ?? "none";

      // A filter without a tenant means all of the caller's tenants, as tested above.
      for (const lookalike of LOOKALIKES) {
        const disguised = { ...request, tenantId: lookalike, tenantIds: [lookalike] };
        expect(await call(method, disguised, keys.get(`${role}-of-acme`))).toMatchObject(
          NOT_ALLOWED,
        );
      }
    },
  );

  it("with an item of a tenant that only looks like the caller's fails for that item", async () => {
    const { token } = await newSession("acme", "lookalike");
    const items = LOOKALIKES.map((tenantId) => ValidateSessionRequest.create({ tenantId, token }));

    const { bytes } = await call("batchValidateSessions", { items }, keys.get("validator-of-acme"));

    for (const { result } of BatchValidateSessionsResponse.decode(bytes).items) {
      expect(result).toMatchObject({
        $case: "status",
        value: { code: GrpcCode.PERMISSION_DENIED },
      });
    }
  });

  it("with a duplicate field is authorized by the value that takes effect", async () => {
    const { token } = await newSession("globex", "twice");
    const [own, foreign] = ["acme", "globex"].map((tenantId) =>
      Buffer.from(
        ValidateSessionRequest.encode(ValidateSessionRequest.create({ tenantId })).finish(),
      ),
    ) as [Buffer, Buffer];
    const rest = Buffer.from(
      ValidateSessionRequest.encode(ValidateSessionRequest.create({ token })).finish(),
    );
    async function validate(...parts: Buffer[]): Promise<CallResult> {
      const path = METHODS.validateSession.path;
      return await sendBytes(path, Buffer.concat(parts), bearer(keys.get("validator-of-acme")));
    }

    expect(await validate(own, foreign, rest)).toMatchObject(NOT_ALLOWED);
    expect(await validate(own, rest, foreign)).toMatchObject(NOT_ALLOWED);
    const { bytes } = await validate(foreign, own, rest);
    expect(ValidateSessionResponse.decode(bytes)).toMatchObject({
      outcome: ValidationOutcome.NOT_FOUND,
      session: undefined,
    });
  });

  it.each([
    "/coatcheck.v1.SessionService/validatesession",
    "/coatcheck.v1.SessionService/ValidateSession/",
    "/coatcheck.v1.SessionService//ValidateSession",
    "/COATCHECK.V1.SessionService/ValidateSession",
    "/coatcheck.v1.SessionService/%56alidateSession",
    "/coatcheck.v1.SessionService/constructor",
  ])("to %s matches no method", async (path) => {
    const result = await sendBytes(path, Buffer.alloc(0), bearer(keys.get("root")));

    expect(result.code).toBe("UNIMPLEMENTED");
  });

  it("that names its own tenant beside a foreign one is refused", async () => {
    const tenantIds = ["acme", "globex"];
    const requests = {
      watchRevocations: WatchRevocationsRequest.create({ tenantIds }),
      syncRevocations: SyncRevocationsRequest.create({ tenantIds }),
      listExpiries: { tenantIds, cursors: [] },
    };

    for (const method of ["watchRevocations", "syncRevocations", "listExpiries"] as const) {
      const result = await call(method, requests[method], keys.get("validator-of-acme"));
      expect(result).toMatchObject(NOT_ALLOWED);
    }
  });

  it.each(["", "Basic eDp5", "Bearer", "Bearer short"])(
    "with the authorization %j is unauthenticated",
    async (value) => {
      const metadata = bearer(undefined);
      if (value !== "") metadata.set("authorization", value);

      expect(await send("getStats", GetStatsRequest.create(), metadata)).toMatchObject({
        code: "UNAUTHENTICATED",
        reason: "CALLER_UNKNOWN",
      });
    },
  );

  it("with a key that differs in its last character is unauthenticated", async () => {
    const key = String(keys.get("admin-of-all"));
    const wrong = key.slice(0, -1) + (key.endsWith("A") ? "Q" : "A");

    expect(await call("getStats", GetStatsRequest.create(), wrong)).toMatchObject({
      reason: "CALLER_UNKNOWN",
    });
  });

  it("cannot claim another identity in its headers (S-32)", async () => {
    const metadata = bearer(keys.get("validator-of-acme"));
    const forged = {
      forwarded: 'for="admin-of-all";by=127.0.0.1',
      "x-forwarded-client-cert": "URI=spiffe://example.org/admin;Hash=00",
      "x-forwarded-for": "127.0.0.1",
      "x-real-ip": "127.0.0.1",
      "x-ssl-client-s-dn": "CN=admin-of-all",
      "ssl-client-verify": "SUCCESS",
      "proxy-authorization": `Bearer ${String(keys.get("admin-of-all"))}`,
      "x-caller": "admin-of-all",
      "x-tenant-id": "globex",
    };
    for (const [header, value] of Object.entries(forged)) metadata.set(header, value);

    expect(await send("getStats", GetStatsRequest.create(), metadata)).toMatchObject(NOT_ALLOWED);
    const foreign = await requestFor("validateSession", "globex");
    expect(await send("validateSession", foreign, metadata)).toMatchObject(NOT_ALLOWED);
    metadata.remove("authorization");
    expect(await send("validateSession", foreign, metadata)).toMatchObject({
      reason: "CALLER_UNKNOWN",
    });
  });
});

const NOT_ALLOWED = { code: "PERMISSION_DENIED", reason: "CALLER_NOT_ALLOWED" };

function tenantId(tenant: "match" | "mismatch"): string {
  return tenant === "match" ? "acme" : "globex";
}

/** Expects that the response reveals nothing about another tenant. */
function expectNoForeignData(method: MethodName, { code, reason, bytes }: CallResult): void {
  switch (method) {
    case "batchValidateSessions":
    case "streamValidations":
    case "streamIssuerWrites":
    case "streamRevokerWrites":
    case "streamDelegations":
    case "streamSyncs": {
      const [item] = METHODS[method].responseDeserialize(bytes).items;
      expect(item?.result).toMatchObject({
        $case: "status",
        value: { code: GrpcCode.PERMISSION_DENIED },
      });
      return;
    }
    case "streamValidatorWrites":
      expect(METHODS[method].responseDeserialize(bytes).items).toMatchObject([
        { result: { value: { outcomes: [ValidationOutcome.NOT_FOUND] } } },
      ]);
      return;
    case "touchSessions":
      expect(TouchSessionsResponse.decode(bytes).outcomes).toEqual([ValidationOutcome.NOT_FOUND]);
      return;
    case "rotateSession":
      expect(RotateSessionResponse.decode(bytes)).toMatchObject({
        outcome: ValidationOutcome.NOT_FOUND,
        token: "",
        session: undefined,
      });
      return;
    case "revokeSession":
      expect(RevokeSessionResponse.decode(bytes).found).toBe(false);
      return;
    case "getSession":
    case "updateSession":
      expect({ code, reason }).toEqual({ code: "NOT_FOUND", reason: "SESSION_NOT_FOUND" });
      return;
    case "recoverSession":
      expect(RecoverSessionResponse.decode(bytes)).toMatchObject({
        outcome: ValidationOutcome.NOT_FOUND,
        token: "",
        session: undefined,
      });
      return;
    case "beginLogin":
    case "delegateSession":
    case "createSession":
    case "updateSubjectSessions":
    case "importSessions":
    case "exchangeSession":
    case "revokeImportedSession":
    case "validateSession":
    case "reportRefusals":
    case "listSessions":
    case "lookupSessions":
    case "revokeSubjectSessions":
    case "revokeProviderSessions":
    case "revokeTenantSessions":
    case "watchRevocations":
    case "syncRevocations":
    case "listExpiries":
    case "registerMigration":
    case "getStats":
    case "reapSessions":
    case "listAuditEvents":
    case "listWatchers":
    case "findSessions":
    case "batchRevokeSessions":
    case "reencryptSessions":
    case "exportSubject":
    case "eraseSubject":
    case "revokeAllSessions":
    case "setIncidentMode":
      expect({ code, reason }).toEqual(NOT_ALLOWED);
  }
}

function oneWrite(request: Write): object {
  return { items: [{ id: 1, request }] };
}

let subjects = 0;

/** A request that would succeed for a tenant. */
async function requestFor(method: MethodName, tenant: string): Promise<object> {
  subjects += 1;
  const subject = `subject-${subjects}`;
  const { token, sessionId } = await newSession(tenant, subject);
  const revocation = { reason: RevocationReason.ADMIN };
  const tokenSha256 = createHash("sha256").update(token).digest();
  const requests: Record<MethodName, object> = {
    createSession: CreateSessionRequest.create({ tenantId: tenant, subject }),
    validateSession: ValidateSessionRequest.create({ tenantId: tenant, token }),
    batchValidateSessions: {
      items: [ValidateSessionRequest.create({ tenantId: tenant, token })],
    },
    streamValidations: StreamValidationsRequest.create({
      items: [{ id: 1, request: { tenantId: tenant, token } }],
    }),
    streamIssuerWrites: oneWrite({ $case: "createSession", value: { tenantId: tenant, subject } }),
    streamRevokerWrites: oneWrite({
      $case: "revokeSubjectSessions",
      value: { ...revocation, tenantId: tenant, subject },
    }),
    streamDelegations: oneWrite({
      $case: "delegateSession",
      value: { tenantId: tenant, token, audience: ["root"] },
    }),
    streamValidatorWrites: oneWrite({
      $case: "touchSessions",
      value: TouchSessionsRequest.create({ items: [{ sessionId, tokenSha256 }] }),
    }),
    reportRefusals: ReportRefusalsRequest.create({ tenantId: tenant }),
    touchSessions: TouchSessionsRequest.create({ items: [{ sessionId, tokenSha256 }] }),
    getSession: GetSessionRequest.create({ sessionId }),
    listSessions: ListSessionsRequest.create({ tenantId: tenant, subject }),
    lookupSessions: { tenantId: tenant, clientId: "", label: subject },
    updateSession: UpdateSessionRequest.create({ sessionId, set: new Map([["a", "b"]]) }),
    delegateSession: { tenantId: tenant, token, audience: ["root"] },
    beginLogin: { tenantId: tenant },
    updateSubjectSessions: UpdateSubjectSessionsRequest.create({ tenantId: tenant, subject }),
    rotateSession: RotateSessionRequest.create({ token, trigger: RotationTrigger.PERIODIC }),
    revokeSession: RevokeSessionRequest.create({
      ...revocation,
      target: { $case: "sessionId", value: sessionId },
    }),
    revokeSubjectSessions: RevokeSubjectSessionsRequest.create({
      ...revocation,
      tenantId: tenant,
      subject,
    }),
    revokeTenantSessions: RevokeTenantSessionsRequest.create({
      ...revocation,
      tenantId: tenant,
      clientId: "nobody",
    }),
    revokeProviderSessions: RevokeProviderSessionsRequest.create({
      tenantId: tenant,
      logout: claims({ subject }),
    }),
    recoverSession: RecoverSessionRequest.create({
      recoveryToken: recoveryTokens.get(tenant) ?? "",
    }),
    importSessions: { tenantId: tenant, items: [], dryRun: false },
    exchangeSession: { tenantId: tenant, foreignId: subject, requestId: "" },
    revokeImportedSession: { tenantId: tenant, foreignId: subject },
    watchRevocations: WatchRevocationsRequest.create({ tenantIds: [tenant] }),
    syncRevocations: SyncRevocationsRequest.create({ tenantIds: [tenant] }),
    streamSyncs: StreamSyncsRequest.create({
      items: [{ id: 1, request: { $case: "sync", value: { tenantIds: [tenant] } } }],
    }),
    listExpiries: { tenantIds: [tenant], cursors: [] },
    registerMigration: { tenantIds: [tenant] },
    getStats: GetStatsRequest.create({ tenantId: tenant, days: 1 }),
    reapSessions: {},
    listAuditEvents: ListAuditEventsRequest.create({ tenantId: tenant }),
    listWatchers: ListWatchersRequest.create(),
    findSessions: FindSessionsRequest.create({ tenantId: tenant }),
    batchRevokeSessions: BatchRevokeSessionsRequest.create({
      ...revocation,
      tenantId: tenant,
      sessionIds: [sessionId],
    }),
    exportSubject: { tenantId: tenant, subject, pageToken: "" },
    eraseSubject: EraseSubjectRequest.create({ tenantId: tenant, subject }),
    reencryptSessions: { keyId: "", pageToken: "" },
    revokeAllSessions: RevokeAllSessionsRequest.create({ ...revocation, confirm: CONFIRM }),
    setIncidentMode: SetIncidentModeRequest.create({
      stopCaching: true,
      lasts: { seconds: 1n, nanos: 0 },
    }),
  };
  return requests[method];
}

const CONFIRM = "revoke all sessions";

async function newSession(
  tenant: string,
  subject: string,
  policy = "",
): Promise<{ token: string; recoveryToken: string; sessionId: string }> {
  const request = CreateSessionRequest.create({ tenantId: tenant, subject, policy });
  const { bytes } = await call("createSession", request, keys.get("root"));
  const created = SessionServiceService.createSession.responseDeserialize(bytes);
  if (created.session === undefined) throw new Error("No session was created");
  return { ...created, sessionId: created.session.sessionId };
}

async function call(
  method: MethodName,
  request: object,
  key: string | undefined,
): Promise<CallResult> {
  return await send(method, request, bearer(key));
}

/** Sends bytes, so that every method is called the same way. */
async function send(
  method: MethodName,
  request: object,
  metadata: ReturnType<typeof bearer>,
): Promise<CallResult> {
  const { path, requestStream, responseStream, requestSerialize } = METHODS[method];
  const serialize: (value: object) => Buffer = requestSerialize;
  const options = { deadline: Date.now() + 20_000 };
  return await new Promise<CallResult>((resolve) => {
    function onResponse(error: ServiceError | null, bytes: Buffer = Buffer.alloc(0)): void {
      resolve({ code: "OK", reason: "", ...(error === null ? {} : readFailure(error)), bytes });
    }
    if (responseStream) {
      const stream = client.makeServerStreamRequest(
        path,
        serialize,
        identity,
        request,
        metadata,
        options,
      );
      stream.on("data", (bytes: Buffer) => {
        // Skip the greeting of an item stream.
        if (requestStream && StreamValidationsResponse.decode(bytes).items.length === 0) return;
        onResponse(null, bytes);
        stream.cancel();
      });
      stream.on("error", onResponse);
    } else {
      client.makeUnaryRequest(path, serialize, identity, request, metadata, options, onResponse);
    }
  });
}

/** Sends raw bytes to any path. */
async function sendBytes(
  path: string,
  message: Buffer,
  metadata: ReturnType<typeof bearer>,
): Promise<CallResult> {
  const options = { deadline: Date.now() + 20_000 };
  return await new Promise<CallResult>((resolve) => {
    client.makeUnaryRequest(
      path,
      identity,
      identity,
      message,
      metadata,
      options,
      (error, bytes) => {
        const failed = error === null ? {} : readFailure(error);
        resolve({ code: "OK", reason: "", ...failed, bytes: bytes ?? Buffer.alloc(0) });
      },
    );
  });
}

function identity(bytes: Buffer): Buffer {
  return bytes;
}
