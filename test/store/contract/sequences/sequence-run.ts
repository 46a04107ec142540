import { createHash } from "node:crypto";

import type { InitiatingEntity, RevocationReason } from "#server/session/outcome.ts";
import { DEFAULT_POLICY, type SessionPolicy } from "#server/session/policy.ts";
import type { Revision } from "#server/session/revision.ts";
import { STRICT_LIMIT } from "#server/session/shipped-policies.ts";
import { mintSessionId } from "#server/session/token.ts";
import { AUDIT_STREAMS } from "#server/store/audit-trail.ts";
import { encodeSessionData } from "#server/store/codec/session-codec.ts";
import type { IdempotentRequest, Precondition } from "#server/store/commands/common.ts";
import type { ListCursor, SessionFilter } from "#server/store/commands/read-sessions.ts";
import type { RevocationCause, RevocationScope } from "#server/store/commands/revoke-sessions.ts";
import type { SessionRecord } from "#server/store/commands/session-record.ts";
import type { ValidateCommand } from "#server/store/commands/validate-session.ts";
import { DAY_MS } from "#server/store/statistics.ts";
import { Session } from "@coatcheck/proto";

import type { StoreHarness } from "../../../kit/store/store-harness.ts";
import { PARTITION, START_MS, SUBJECT, TENANT } from "../world.ts";
import { NormalForm } from "./normal-form.ts";
import type { Step } from "./step.ts";

/*
 * Runs the steps of one sequence on one store. Two runs that share a `SessionNames` use the same
 * ids, digests and times, so their results can be compared exactly.
 */

const SUBJECTS = [SUBJECT, "bob", ""] as const;
const TENANTS = [TENANT, TENANT, TENANT, "globex"] as const;
const CLIENTS = ["web", "web", "mobile"] as const;
const DEVICES = ["laptop", "phone", ""] as const;
const LIMIT_ACTIONS = ["deny", "evict-oldest", "evict-least-recently-used", "evict-all"] as const;
const TRIGGERS = ["periodic", "periodic", "periodic", "login", "privilege-change"] as const;
const REASONS: readonly RevocationReason[] = ["admin", "user-logout", "replaced", "unspecified"];
const ENTITIES: readonly InitiatingEntity[] = ["admin", "user", "system", "unspecified"];
const AUDIT = { method: "coatcheck.v1.SessionService/Test", caller: "orders" };
/**
 * Clock advances chosen to land exactly on the idle, grace, retention, claim and absolute
 * deadlines.
 */
const ADVANCES_MS = [1, 999, 5_000, 10_000, 19_999, 20_000, 30_000, 60_000, 400_000, 600_000];
const RECOVERS_AFTER_MS = [0, 19_999, 20_000, 20_000, 20_000, 50_000];

/** A session that the run created, with all of its tokens, oldest first. */
interface CreatedSession {
  readonly sessionId: string;
  readonly subject: string;
  readonly tenantId: string;
  readonly tokens: string[];
  recoveryDigest: string | undefined;
  /** The session's cursor in the listing of its subject's sessions. */
  readonly cursor: ListCursor;
}

/** Assigns session ids. The two runs of a sequence share one instance. */
export class SessionNames {
  readonly #ids: string[] = [];

  /** The id of the session with this number. */
  id(number: number): string {
    while (this.#ids.length <= number) this.#ids.push(mintSessionId(PARTITION));
    return this.#ids[number] ?? "";
  }
}

/** Runs one sequence of steps on one store. */
export class SequenceRun {
  readonly #harness: StoreHarness;
  readonly #names: SessionNames;
  readonly #normal = new NormalForm();
  readonly #sessions: CreatedSession[] = [];
  readonly #revisions: Revision[] = [];
  /** The token families that validations have returned. */
  readonly #families: Revision[] = [];
  #nowMs = 0;
  #count = 0;

  constructor(harness: StoreHarness, names: SessionNames) {
    this.#harness = harness;
    this.#names = names;
  }

  /** Runs one step and returns its normalized result. */
  async run(step: Step): Promise<unknown> {
    this.#count += 1;
    let result: unknown;
    try {
      result = await this.#execute(step);
    } catch (error) {
      result = { threw: error instanceof Error ? error.name : typeof error };
    }
    return this.#normal.of(result);
  }

  async #execute(step: Step): Promise<unknown> {
    const { sessions, log, audit } = this.#harness.store;
    const session = this.#sessions.at(-1 - step.session);
    switch (step.kind) {
      case "create":
        return await this.#create(step, undefined);
      case "recover": {
        // Advance the clock and pick a recent session, because a random one would rarely be
        // recoverable.
        await this.#advance(pick(RECOVERS_AFTER_MS, step.time));
        const recent = { ...step, session: step.session % 2 };
        return await this.#create(recent, this.#sessions.at(-1 - recent.session));
      }
      case "validate":
        return await this.#validate(step);
      case "validate-batch": {
        const items = [0, 1, 2, 3].map((offset) =>
          this.#validation({
            ...step,
            session: step.session + offset,
            variant: step.variant + 7 * offset,
          }),
        );
        return await Promise.all(
          items.map((item) => sessions.validate({ ...item, minRevision: undefined })),
        );
      }
      case "touch": {
        const uses = [0, 1].map((offset) => ({
          ...this.#credential({ ...step, session: step.session + offset }),
          idleForMs: pick([0, 1, 5_000, 30_000], step.time),
        }));
        return await sessions.touch(
          PARTITION,
          uses,
          pick([undefined, [TENANT], ["globex"]], step.variant),
        );
      }
      case "read":
        return await sessions.read(this.#credential(step).sessionId, preconditionOf(step), {
          history: step.variant % 2 === 0,
        });
      case "history":
        return await this.#growHistory({ ...step, session: step.session % 2 });
      case "rewrite":
        return await sessions.rewrite({
          sessionId: this.#credential(step).sessionId,
          expectedVersion: pick([1, 1, 2, 3], step.time),
          data: storedData(step),
          history: pick(
            [[], [{ version: 1, updatedAtMs: START_MS, data: storedData(step) }]],
            step.token,
          ),
        });
      case "list":
        return await sessions.list({
          tenantId: TENANT,
          subject: pick(SUBJECTS, step.variant),
          limit: pick([1, 2, 50], step.time),
          after: pick([undefined, session?.cursor], step.variant >> 2),
        });
      case "find":
        return await this.#find(step);
      case "update":
        return this.#recordRevision(
          await sessions.update({
            sessionId: this.#credential(step).sessionId,
            data: pick([Buffer.from(`facts ${step.variant}`), undefined], step.variant),
            expectedVersion: pick([1, 1, 2, 3], step.time),
            precondition: preconditionOf(step),
            historyVersions: step.token % 4,
            invalidateCaches: step.variant % 3 === 0,
            request: this.#request(step),
            eventId: this.#eventId(),
            audit: AUDIT,
          }),
          "revision",
        );
      case "rotate":
        return await this.#rotate(step, session);
      case "replace":
        return this.#recordRevision(
          await sessions.replace({
            sessionId: this.#credential(step).sessionId,
            presentedDigest: this.#credential(step).tokenDigest,
            successorId: this.#names.id(step.variant % 4),
            eventId: this.#eventId(),
            audit: AUDIT,
          }),
          "revision",
        );
      case "revoke":
        return this.#recordRevision(
          await sessions.revoke({
            sessionId: this.#credential(step).sessionId,
            presentedDigest:
              step.variant % 2 === 0 ? undefined : this.#credential(step).tokenDigest,
            precondition: preconditionOf(step),
            notifiesCaches: step.variant % 3 === 0,
            cause: causeOf(step),
            request: this.#request(step),
            eventId: this.#eventId(),
            audit: AUDIT,
          }),
          "revision",
        );
      case "revoke-subject":
      case "revoke-tenant":
      case "revoke-all":
        return this.#recordRevision(
          await sessions.revokeScope({
            partition: PARTITION,
            scope: this.#scope(step, session),
            cause: causeOf(step),
            request: this.#request(step),
            eventId: this.#eventId(),
            audit: AUDIT,
          }),
          "revision",
        );
      case "revoke-device":
        return await this.#revokeDevice(step);
      case "sweep":
        return await sessions.sweep(PARTITION, 0);
      case "reap":
        return await sessions.reap(PARTITION, pick([1, 3, 100], step.variant));
      case "set-incident":
        return await this.#harness.store.setIncident({
          partition: PARTITION,
          maxStalenessMs: pick([undefined, 1_000], step.variant),
          stopCaching: step.variant % 3 === 0,
          stopCreating: false,
          lastsMs: pick([0, 10_000, 60_000], step.time),
          rank: this.#count,
          leads: step.variant % 2 === 0,
          eventId: this.#eventId(),
          audit: AUDIT,
          reasonAdmin: "a test",
        });
      case "advance":
        return await this.#advance(pick(ADVANCES_MS, step.time));
      case "fork":
        await this.#harness.openGeneration(PARTITION, { lostEvents: step.variant % 3 });
        return "forked";
      case "pull":
        return this.#recordRevision(
          await log.pull(
            PARTITION,
            this.#revisions.at(-1 - (step.variant % 8)),
            pick([1, 3, 100], step.time),
          ),
          "head",
        );
      case "read-audit":
        return await audit.read({
          partition: PARTITION,
          stream: pick(["audit", ...AUDIT_STREAMS], step.variant),
          before: undefined,
          limit: pick([1, 10, 1_000], step.time),
        });
      case "append-denied":
        await audit.appendDenied(PARTITION, [
          {
            ...AUDIT,
            eventId: this.#eventId(),
            tenantId: TENANT,
            sessionId: this.#credential(step).sessionId,
            reasonAdmin: "CALLER_NOT_ALLOWED",
            statusCode: 7,
          },
        ]);
        return "appended";
      case "measure":
        return await this.#measure();
    }
  }

  /**
   * Updates a session several times in a row, because random steps would rarely fill its history.
   */
  async #growHistory(step: Step): Promise<unknown> {
    const { sessions } = this.#harness.store;
    const { sessionId } = this.#credential(step);
    const version = (await sessions.read(sessionId))?.version ?? 1;
    for (let more = 0; more <= step.time % 3; more += 1) {
      await sessions.update({
        sessionId,
        data: storedData({ ...step, variant: step.variant + more }),
        expectedVersion: version + more,
        historyVersions: pick([2, 1, 3, 10, 0], step.token),
        invalidateCaches: false,
        request: undefined,
        eventId: this.#eventId(),
      });
    }
    return await sessions.read(sessionId, undefined, { history: true });
  }

  async #advance(ms: number): Promise<number> {
    this.#nowMs += ms;
    await this.#harness.setNow(PARTITION, START_MS + this.#nowMs);
    return this.#nowMs;
  }

  async #validate(step: Step): Promise<unknown> {
    const reply = await this.#harness.store.sessions.validate(this.#validation(step));
    if (reply.tokenFamily !== undefined) this.#families.push(reply.tokenFamily);
    return this.#recordRevision(reply, "asOf");
  }

  /**
   * Measures the partition, omitting values that depend on the store's clock, machine or ordering.
   */
  async #measure(): Promise<unknown> {
    const sizes = await this.#harness.store.measure();
    const size = sizes.find(({ partition }) => partition === PARTITION) ?? {};
    const own = ["clockAheadMs", "memory", "idleSamplesMs"];
    const query = { partition: PARTITION, tenantId: TENANT, days: 2 };
    const firstDay = Math.floor((START_MS + this.#nowMs) / DAY_MS) - 1;
    const { days, ...now } = await this.#harness.store.readStatistics({ ...query, firstDay });
    return {
      ...Object.fromEntries(Object.entries(size).filter(([name]) => !own.includes(name))),
      ...now,
      days: days.map(({ counts }) => Object.fromEntries(counts)),
    };
  }

  /** Creates a session. A recovery usually reuses the tenant and subject of the former session. */
  async #create(step: Step, former: CreatedSession | undefined): Promise<unknown> {
    const sessionId = this.#names.id(this.#count);
    const { subject, tenantId } = (step.time % 8 > 0 ? former : undefined) ?? {
      subject: pick(SUBJECTS, step.variant),
      tenantId: pick(TENANTS, step.variant >> 2),
    };
    const policyName = pick(["a", "b"], step.time >> 1);
    const tokenDigest = digest(`token of ${this.#count}`);
    const recoveryDigest = step.variant % 4 === 0 ? undefined : digest(`recovery ${this.#count}`);
    const result = await this.#harness.store.sessions.create({
      sessionId,
      tenantId,
      subject,
      clientId: pick(CLIENTS, step.variant >> 4),
      device: { id: pick(DEVICES, step.time), ipAddress: "192.0.2.7", userAgent: "Firefox" },
      policy: policyOf(step),
      authentication: {
        aal: step.variant % 3,
        amr: pick([[], ["pwd"]], step.time),
        authenticationAgeMs: pick([undefined, 5_000], step.token),
      },
      // The stores must agree on the sessions that a limit does not count.
      policyName,
      exemptPolicies: pick([undefined, ["b"]], step.variant >> 5),
      data: encodeSessionData(
        Session.create({ subject: `facts of ${this.#count}`, policy: policyName }),
      ),
      tokenDigest,
      nonce: digest(`nonce of ${this.#count}`),
      recoveryDigest,
      recovers: former && {
        sessionId: former.sessionId,
        recoveryDigest: former.recoveryDigest ?? digest("a guess"),
      },
      request: this.#request(former === undefined ? { ...step, session: 0, token: 0 } : step),
      tenantSessionsMax: pick([undefined, undefined, 32, 64], step.variant >> 6),
      ...(subject !== "" && step.token === 6 ? { claim: digest(`claim ${step.session}`) } : {}),
      eventId: this.#eventId(),
      audit: AUDIT,
    });
    if (result.kind === "created" && !result.repeated) {
      const cursor = { sessionId, createdAtMs: result.record.createdAtMs };
      const tokens = [tokenDigest];
      this.#sessions.push({ sessionId, subject, tenantId, tokens, recoveryDigest, cursor });
    }
    return this.#recordRevision(result, "revision");
  }

  async #rotate(step: Step, session: CreatedSession | undefined): Promise<unknown> {
    const { sessionId, tokenDigest } = this.#credential(step);
    const trigger = pick(TRIGGERS, step.variant);
    const isRaised = trigger !== "periodic" && step.variant % 2 === 0;
    const recoveryDigest = step.variant % 3 === 0 ? undefined : digest(`recovery ${this.#count}`);
    const result = await this.#harness.store.sessions.rotate({
      sessionId,
      presentedDigest: tokenDigest,
      precondition: preconditionOf(step),
      trigger,
      successorDigest: digest(`successor ${this.#count}`),
      nonce: digest(`nonce ${this.#count}`).slice(0, 32),
      recoveryDigest,
      dataUpdate: isRaised
        ? {
            data: Buffer.from(`raised ${this.#count}`),
            expectedVersion: pick([1, 2, 3], step.time),
            authentication: {
              aal: 2,
              amr: ["otp"],
              authenticationAgeMs: pick([undefined, 0], step.variant),
            },
          }
        : undefined,
      request: this.#request(step),
      eventId: this.#eventId(),
      audit: AUDIT,
    });
    if (result.kind === "rotated" && session?.tokens.includes(result.successorDigest) === false) {
      session.tokens.push(result.successorDigest);
      session.recoveryDigest = recoveryDigest;
    }
    return this.#recordRevision(result, "revision");
  }

  async #revokeDevice(step: Step): Promise<unknown> {
    const command = {
      tenantId: TENANT,
      subject: SUBJECT,
      deviceId: pick(["laptop", "phone"], step.variant),
      cause: causeOf(step),
      request: this.#request({ ...step, session: 0, token: 0 }),
      audit: AUDIT,
    };
    const first = await this.#harness.store.sessions.revokeDevice({
      ...command,
      progress: undefined,
      eventId: this.#eventId(),
    });
    if (first.kind !== "progress" || first.finished) return first;
    const second = await this.#harness.store.sessions.revokeDevice({
      ...command,
      progress: first.progress,
      eventId: this.#eventId(),
    });
    return [first, second];
  }

  #scope(step: Step, session: CreatedSession | undefined): RevocationScope {
    const tenantId = pick(TENANTS, step.variant >> 3);
    if (step.kind === "revoke-all") return { kind: "all" };
    if (step.kind === "revoke-subject") {
      const exceptSessionId = step.variant % 2 === 0 ? session?.sessionId : undefined;
      return {
        kind: "subject",
        tenantId,
        subject: pick(["bob", SUBJECT], step.time),
        exceptSessionId,
      };
    }
    return {
      kind: "tenant",
      tenantId,
      clientId: pick(["", "web", "mobile"], step.variant),
      createdBeforeMs: pick([undefined, START_MS + this.#nowMs, START_MS + 10_000], step.time),
    };
  }

  #validation(step: Step): ValidateCommand {
    return {
      ...this.#credential(step),
      tenantId: pick(TENANTS, step.variant >> 1),
      touch: step.variant % 2 === 0,
      audienceClientIds: pick([[], [], ["web"], ["mobile", "web"]], step.time),
      binding: pick(
        [undefined, undefined, { ipAddress: "192.0.2.7", userAgent: "Chrome", deviceId: "laptop" }],
        step.variant >> 3,
      ),
      requirements: pick(
        [undefined, undefined, { minAal: 1, requiredAmr: ["pwd"], maxAuthAgeMs: 20_000 }],
        step.variant >> 5,
      ),
      tokenFamily: step.request === 2 ? this.#families.at(-1 - (step.time % 3)) : undefined,
      minRevision: step.request === 3 ? this.#revisions.at(-1 - (step.time % 4)) : undefined,
    };
  }

  /**
   * Searches the whole partition and sorts the result, because each store uses a different order.
   */
  async #find(step: Step): Promise<unknown> {
    const filter: SessionFilter = {
      tenantId: pick([undefined, TENANT, "globex"], step.variant),
      state: pick([undefined, "active", "revoked", "expired"] as const, step.variant >> 2),
      createdBeforeMs: pick([undefined, START_MS + this.#nowMs], step.time),
      dataContains: pick([[], [Buffer.from("1")]], step.token),
    };
    const records = new Map<string, SessionRecord>();
    let ofTenant = 0;
    let after: string | undefined;
    do {
      const query = { partition: PARTITION, filter, after, limit: 10 };
      const found = await this.#harness.store.sessions.find(query);
      for (const record of found.records) records.set(record.sessionId, record);
      ({ tenantSessions: ofTenant, next: after } = found);
    } while (after !== undefined);
    const inOrder = [...records].toSorted(([a], [b]) => (a < b ? -1 : 1));
    return { ofTenant, records: inOrder.map(([, record]) => record) };
  }

  #credential(step: Step): { readonly sessionId: string; readonly tokenDigest: string } {
    const session = this.#sessions.at(-1 - step.session);
    return {
      sessionId: session?.sessionId ?? this.#names.id(10_000),
      tokenDigest: session?.tokens.at(-1 - step.token) ?? digest(`a guess ${step.token}`),
    };
  }

  #request(step: Step): IdempotentRequest | undefined {
    if (step.request === 0) return undefined;
    const { sessionId, tokenDigest } = this.#credential(step);
    return {
      key: digest(`${step.kind} ${sessionId} ${tokenDigest} ${step.request}`).slice(0, 32),
      argumentsDigest: pick(["arguments", "arguments", "others"], step.variant),
    };
  }

  /** Records a result's revision, so that a later step can require it or resume from it. */
  #recordRevision<Result extends object>(result: Result, field: string): Result {
    const revision: unknown = Reflect.get(result, field);
    if (typeof revision === "object" && revision !== null)
      this.#revisions.push(revision as Revision);
    return result;
  }

  #eventId(): string {
    return `event-${this.#count}`;
  }
}

/** Builds session data. Every second variant starts with the prefix of encrypted data. */
function storedData({ variant }: Step): Buffer {
  return Buffer.from(`${pick(["", "\xc2\x3e"], variant)}facts ${variant}`, "latin1");
}

function policyOf({ variant, time }: Step): SessionPolicy {
  return {
    ...DEFAULT_POLICY,
    ...STRICT_LIMIT,
    idleTimeoutMs: pick([20_000, 20_000, 60_000, 0], variant),
    absoluteTimeoutMs: pick([400_000, 60_000], variant >> 2),
    touchIntervalMs: pick([5_000, 1_000], variant >> 3),
    rotationGraceMs: pick([30_000, 5_000, 0], variant >> 4),
    maxSessionsPerSubject: pick([0, 1, 2, 3], variant >> 6),
    limitAction: pick(LIMIT_ACTIONS, variant >> 8),
    maxSessionsPerDevice: pick([0, 0, 1, 2], variant >> 10),
    deviceLimitAction: pick(LIMIT_ACTIONS, variant >> 12),
    recoveryWindowMs: pick([0, 30_000, 600_000], time),
    retentionMs: pick([10_000, 600_000], time >> 2),
    binding: {
      ipAddress: "warn",
      userAgent: pick(["off", "warn", "enforce"], time >> 4),
      deviceId: "off",
    },
  };
}

function preconditionOf({ time }: Step): Precondition | undefined {
  return pick(
    [
      undefined,
      undefined,
      { tenantIds: [TENANT] },
      { tenantIds: ["globex"] },
      { tenantIds: [TENANT], subject: SUBJECT },
      { tenantIds: [TENANT], subject: "" },
    ],
    time,
  );
}

function causeOf({ variant, time }: Step): RevocationCause {
  return {
    reason: pick(REASONS, variant >> 2),
    initiatingEntity: pick(ENTITIES, time >> 2),
    reasonAdmin: `ticket ${time % 10}`,
    reasonUser: pick(["", "Signed out"], variant),
  };
}

function pick<T>(from: readonly T[], number: number): T {
  return from[number % from.length] as T;
}

function digest(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}
