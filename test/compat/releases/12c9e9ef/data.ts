// Sessions in every state that the release knew. Later releases write these too.

import { createHash, randomBytes, randomUUID } from "node:crypto";

import {
  InitiatingEntity,
  RevocationReason,
  RotationTrigger,
  type SyncRevocationsRequest,
  TouchMode,
  ValidationOutcome,
} from "@coatcheck/proto";
import { expect } from "vitest";

import { bearer, newServiceKey } from "../../../kit/deployment/callers.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import type { Instance } from "../../support/deployment.ts";
import { without, type Steps } from "../../support/fixture.ts";
import type { Call } from "../../support/wire.ts";

const { VALID, REVOKED, ROTATED, EXPIRED_IDLE } = ValidationOutcome;
const PARTITIONS = 16;
const tenantId = "acme";
const device = { id: "phone", name: "Ada’s phone", ipAddress: "203.0.113.7", userAgent: "Firefox" };

export const WHY = {
  reason: RevocationReason.CREDENTIAL_CHANGE,
  initiatingEntity: InitiatingEntity.USER,
  reasonAdmin: "Changed the password",
  reasonUser: "Bitte melde dich neu an",
};

/** Tokens by what happened to them, each with the outcome of its validation. */
export type Tokens = Record<string, readonly [token: string, outcome: ValidationOutcome]>;

/** A request for a session that has every field set. */
export function login(subject: string) {
  return {
    tenantId,
    subject,
    policy: "shop",
    clientId: "web",
    device,
    origin: "password",
    aal: 2,
    amr: ["pwd", "otp"],
    authenticatedAt: { seconds: BigInt(Math.floor(Date.now() / 1000) - 60) },
    attributes: new Map([
      ["theme", "light"],
      ["name", "Zoë 🧥"],
    ]),
    actor: "support",
    requestId: randomUUID(),
    retrySecret: randomBytes(32),
  };
}

export function idOf(token: string): string {
  return token.slice(4, 28);
}

/** A Sync response omits any partition that takes longer than a sixth of the staleness bound. */
async function syncAllPartitions(call: Call, request: Partial<SyncRevocationsRequest>) {
  return await eventually(async () => {
    const response = await call("syncRevocations", request);
    return response.heads.length === PARTITIONS && response;
  });
}

/** `writeMore` adds the data of a later release. */
export async function writeSessions(
  instance: Instance,
  writeMore?: (instance: Instance) => Promise<{ tokens: Tokens; steps: Steps }>,
): Promise<Steps> {
  const { call } = instance;
  const follower = { tenantIds: [tenantId], clientName: "shop", instanceId: "shop-1" };
  const { heads: position, deploymentId } = await syncAllPartitions(call, follower);
  const beforeAll = await call("createSession", login("before-all"));
  await call("revokeAllSessions", { confirm: "revoke all sessions", ...WHY });
  const live = await writeLive(call);
  const tokens: Tokens = {
    "ended with all sessions": [beforeAll.token, REVOKED],
    ...live.tokens,
    ...(await writeEnded(call)),
  };
  const more = await writeMore?.(instance);
  await call("setIncidentMode", { maxStaleness: { seconds: 1n }, lasts: { seconds: 3_000n } });
  await writeRefusal(call);

  return {
    "audit trail": async ({ call }) => {
      const events = await readAuditTrail(call);
      expect(events.length).toBeGreaterThan(25);
      return events;
    },
    "audit chain": async ({ start }) => {
      const doctor = start(["doctor"]);
      await doctor.exited;
      expect(doctor.stdout).toMatch(/^ok +audit-chain/m);
    },
    "revocation log": async ({ call }) => {
      const log = await syncAllPartitions(call, { ...follower, position, deploymentId });
      expect(log.events.length).toBeGreaterThan(16);
      // An instance that starts alone opens a new generation, so the heads differ.
      return without(["heads", "through"], log);
    },
    "incident mode": async ({ call }) => {
      const { incident } = await call("getStats", {});
      expect(incident?.maxStaleness?.seconds).toBe(1n);
      return without(["remaining"], incident);
    },
    ...sessionSteps({ ...tokens, ...more?.tokens }),
    "subject indexes": async ({ call }) =>
      await Promise.all(
        ["ada", "bob", "carol", "dave", "erin"].map(
          async (subject) => await call("listSessions", { tenantId, subject }),
        ),
      ),
    ...more?.steps,
    ...live.retries,
  };
}

async function writeLive(call: Call) {
  const create = login("ada");
  const created = await call("createSession", create);
  const sessionId = idOf(created.token);
  const set = new Map([["theme", "dark"]]);
  const update = { sessionId, set, invalidateCaches: true, requestId: randomUUID() };
  await call("updateSession", update);
  const tokenSha256 = createHash("sha256").update(created.token).digest();
  await call("touchSessions", { items: [{ sessionId, tenantId, tokenSha256 }] });

  const first = await call("createSession", login("bob"));
  const raised = await call("rotateSession", {
    token: first.token,
    trigger: RotationTrigger.REAUTHENTICATION,
    aal: 3,
    amr: ["hwk"],
  });
  const rotate = {
    token: raised.token,
    trigger: RotationTrigger.PERIODIC,
    requestId: randomUUID(),
  };
  const rotated = await call("rotateSession", rotate);

  const visitor = await call("createSession", { tenantId, attributes: set });
  const bind = { token: visitor.token, trigger: RotationTrigger.LOGIN, bindSubject: "carol" };
  const bound = await call("rotateSession", { ...bind, requestId: randomUUID() });

  const revoke = { tenantId, subject: "frank", ...WHY, requestId: randomUUID() };
  await call("createSession", login("frank"));
  await call("revokeSubjectSessions", revoke);
  const afterCutoff = await call("createSession", login("frank"));

  const tokens: Tokens = {
    updated: [created.token, VALID],
    retired: [first.token, ROTATED],
    "in its grace period": [raised.token, VALID],
    rotated: [rotated.token, VALID],
    "replaced by a login": [visitor.token, ROTATED],
    "logged in": [bound.token, VALID],
    "created after a cutoff": [afterCutoff.token, VALID],
  };
  const retries: Steps = {
    "retried update": async ({ call }) => await call("updateSession", update),
    "retried rotation": async ({ call }) => {
      const response = await call("rotateSession", rotate);
      expect(response.token).toBe(rotated.token);
      return without(["previousValidFor"], response);
    },
    "retried revocation": async ({ call }) => {
      const response = await call("revokeSubjectSessions", revoke);
      expect((await validate(call, afterCutoff.token)).outcome).toBe(VALID);
      return without(["effectiveWithin"], response);
    },
    "retried creation": async ({ call }) => {
      const response = await call("createSession", create);
      expect(response.session?.sessionId).toBe(sessionId);
      return response;
    },
  };
  return { tokens, retries };
}

async function writeEnded(call: Call): Promise<Tokens> {
  async function create(subject: string, fields: object = {}): Promise<string> {
    return (await call("createSession", { ...login(subject), ...fields })).token;
  }
  const expired = await create("grace", { policy: "brief" });

  const revoked = await create("ada");
  await call("revokeSession", { target: { $case: "token", value: revoked }, ...WHY });

  const evicted = await create("dave");
  const onLaptop = await create("dave", { device: { id: "laptop" } });
  await create("dave");
  await create("dave");
  const laptop = { $case: "deviceId", value: "laptop" } as const;
  await call("revokeSubjectSessions", { tenantId, subject: "dave", scope: laptop, ...WHY });

  const [cutOff, exempt] = [await create("erin"), await create("erin")];
  const except = { $case: "exceptSessionId", value: idOf(exempt) } as const;
  await call("revokeSubjectSessions", { tenantId, subject: "erin", scope: except, ...WHY });

  return {
    expired: [expired, EXPIRED_IDLE],
    revoked: [revoked, REVOKED],
    evicted: [evicted, REVOKED],
    "ended with its device": [onLaptop, REVOKED],
    "ended with its subject": [cutOff, REVOKED],
    "exempt from a cutoff": [exempt, VALID],
  };
}

/** The audit trail keeps refused calls in a key of their own. */
async function writeRefusal(call: Call): Promise<void> {
  await expect(call("getStats", {}, bearer(newServiceKey()))).rejects.toThrow("UNAUTHENTICATED");
  await eventually(async () =>
    (await readAuditTrail(call)).some(({ statusCode }) => statusCode !== 0),
  );
}

async function readAuditTrail(call: Call) {
  let page = await call("listAuditEvents", { pageSize: 20 });
  const { events } = page;
  while (page.nextPageToken !== "") {
    page = await call("listAuditEvents", { pageSize: 20, pageToken: page.nextPageToken });
    events.push(...page.events);
  }
  return events;
}

function sessionSteps(tokens: Tokens): Steps {
  return Object.fromEntries(
    Object.entries(tokens).map(([name, [token, outcome]]) => [
      `session ${name}`,
      async ({ call }: Instance) => {
        const stored = await call("getSession", { sessionId: idOf(token), includeHistory: true });
        const validation = await validate(call, token, stored.session?.tenantId);
        expect(validation.outcome).toBe(outcome);
        const volatile = [
          "asOf",
          "age",
          "validFor",
          "touchDueIn",
          "authenticationAge",
          "recoverableFor",
        ];
        return without(volatile, { stored, validation });
      },
    ]),
  );
}

async function validate(call: Call, token: string, tenant = tenantId) {
  const binding = { deviceId: device.id, ipAddress: "203.0.113.8", userAgent: device.userAgent };
  return await call("validateSession", { tenantId: tenant, token, binding, touch: TouchMode.PEEK });
}
