import { createHash, randomBytes } from "node:crypto";

import type { RevocationEvent } from "#server/session/event.ts";
import type { RevocationReason, RotationTrigger } from "#server/session/outcome.ts";
import { subjectPartition } from "#server/session/partition.ts";
import { DEFAULT_POLICY, type SessionPolicy } from "#server/session/policy.ts";
import type { Revision } from "#server/session/revision.ts";
import { STRICT_LIMIT } from "#server/session/shipped-policies.ts";
import { mintSessionId } from "#server/session/token.ts";
import type { AuditOrigin, IdempotentRequest } from "#server/store/commands/common.ts";
import type { CreateCommand, CreateResult } from "#server/store/commands/create-session.ts";
import type {
  RevocationCause,
  RevokeCommand,
  RevokeDeviceCommand,
  RevokeResult,
  RevokeScopeResult,
} from "#server/store/commands/revoke-sessions.ts";
import type { RotateCommand, RotateResult } from "#server/store/commands/rotate-session.ts";
import type { SessionTouch } from "#server/store/commands/touch-sessions.ts";
import type { UpdateCommand, UpdateResult } from "#server/store/commands/update-session.ts";
import type { ValidateCommand, ValidateReply } from "#server/store/commands/validate-session.ts";
import type { Store, StoreOptions } from "#server/store/store.ts";
import { expect, it } from "vitest";

import type {
  ContractOptions,
  CreateHarness,
  StoreHarness,
} from "../../kit/store/store-harness.ts";

/**
 * The store's time at the start of every test. It is far in the future, so the store's clock stays
 * frozen until a test moves it.
 */
export const START_MS = 4_102_444_800_000;

export const TENANT = "acme";
export const SUBJECT = "alice";
export const PARTITION = subjectPartition(TENANT, SUBJECT);

/** Returns a subject of the test tenant whose sessions are stored in `partition`. */
export function subjectOf(partition: number): string {
  for (let number = 0; ; number += 1) {
    if (subjectPartition(TENANT, `s${number}`) === partition) return `s${number}`;
  }
}

/** The session id and token digest that a test needs in order to present a token. */
export interface SessionCredential {
  readonly sessionId: string;
  readonly tokenDigest: string;
}

type Created = Extract<CreateResult, { kind: "created" }>;
type Rotated = Extract<RotateResult, { kind: "rotated" }>;
interface ScopeOverrides {
  readonly cause?: RevocationCause;
  readonly request?: IdempotentRequest;
  readonly audit?: AuditOrigin;
}
type CreateOverrides = Partial<Omit<CreateCommand, "policy">> & {
  readonly policy?: Partial<SessionPolicy>;
};

/** Returns the digest of a new random token. */
export function freshDigest(): string {
  return createHash("sha256").update(randomBytes(16)).digest("hex");
}

/** Builds an idempotency record. Equal arguments produce equal records. */
export function request(key: string, argumentsDigest = "arguments"): IdempotentRequest {
  return { key: shortDigest(key), argumentsDigest: shortDigest(argumentsDigest) };
}

function shortDigest(text: string): string {
  return createHash("sha256").update(text).digest("base64url").slice(0, 22);
}

export function sessionIds(sessions: readonly { readonly sessionId: string }[]): string[] {
  return sessions.map(({ sessionId }) => sessionId);
}

/** Returns the default revocation details for these tests. */
export function cause(reason: RevocationReason = "admin"): RevocationCause {
  return {
    reason,
    initiatingEntity: "admin",
    reasonAdmin: "ticket 4711",
    reasonUser: "Signed out by support",
  };
}

/**
 * Wraps one test's store with shorthand session operations. By default they all use the same
 * tenant, subject and partition.
 */
export class World {
  readonly store: Store;
  readonly #harness: StoreHarness;
  readonly #start: Revision;
  readonly #eventPrefix = randomBytes(4).toString("hex");
  #events = 0;

  private constructor(harness: StoreHarness, start: Revision) {
    this.#harness = harness;
    this.store = harness.store;
    this.#start = start;
  }

  static async open(createHarness: CreateHarness, options?: Partial<StoreOptions>): Promise<World> {
    const harness = await createHarness(options);
    const { head } = await harness.store.log.pull(PARTITION, undefined, 1);
    await harness.setNow(PARTITION, START_MS);
    return new World(harness, head);
  }

  /** Wraps an existing store without setting its clock. */
  static async join(harness: StoreHarness): Promise<World> {
    return new World(harness, (await harness.store.log.pull(PARTITION, undefined, 1)).head);
  }

  /** Sets the store's clock to `offsetMs` after the start, forward or back. */
  async setTime(offsetMs: number): Promise<void> {
    await this.#harness.setNow(PARTITION, START_MS + offsetMs);
  }

  /** Sets the clock, then runs the reaper on the sessions that are due. */
  async reapAt(offsetMs: number): Promise<void> {
    await this.setTime(offsetMs);
    await this.store.sessions.reap(PARTITION, 100);
  }

  /** Advances the clock of the process that uses the store, not the store's own clock. */
  async elapse(ms: number): Promise<void> {
    await this.#harness.elapse(ms);
  }

  async openGeneration(lostEvents = 0): Promise<void> {
    await this.#harness.openGeneration(PARTITION, { lostEvents });
  }

  async recoveryDigest({
    sessionId,
  }: Pick<SessionCredential, "sessionId">): Promise<string | undefined> {
    return await this.#harness.recoveryDigest(sessionId);
  }

  async close(): Promise<void> {
    await this.#harness.close();
  }

  /** The head of the log when the test began. */
  get start(): Revision {
    return this.#start;
  }

  async head(): Promise<Revision> {
    return (await this.store.log.pull(PARTITION, undefined, 1)).head;
  }

  /** Returns all log events since `from`, which defaults to the start of the test. */
  async events(from = this.#start): Promise<readonly RevocationEvent[]> {
    const events: RevocationEvent[] = [];
    let position = from;
    for (;;) {
      const pulled = await this.store.log.pull(PARTITION, position, 1_000);
      expect(pulled.verdict).toBe("continue");
      events.push(...pulled.events);
      position = pulled.through;
      if (pulled.events.length === 0) {
        return events;
      }
    }
  }

  createCommand({ policy, ...overrides }: CreateOverrides = {}): CreateCommand {
    return {
      sessionId: mintSessionId(PARTITION),
      tenantId: TENANT,
      subject: SUBJECT,
      clientId: "web",
      device: { id: "laptop", ipAddress: "192.0.2.7", userAgent: "Firefox" },
      authentication: { aal: 0, amr: [], authenticationAgeMs: undefined },
      data: Buffer.from("facts"),
      tokenDigest: freshDigest(),
      nonce: randomBytes(32).toString("hex"),
      recoveryDigest: undefined,
      request: undefined,
      eventId: this.#eventId(),
      ...overrides,
      policy: { ...DEFAULT_POLICY, ...STRICT_LIMIT, ...policy },
    };
  }

  async tryCreate(overrides: CreateOverrides = {}): Promise<CreateResult> {
    return await this.store.sessions.create(this.createCommand(overrides));
  }

  /** Creates a session, and fails the test if the store rejects it. */
  async create(overrides: CreateOverrides = {}): Promise<Created> {
    return mustBe(await this.tryCreate(overrides), "created");
  }

  validateCommand(
    credential: SessionCredential,
    overrides: Partial<ValidateCommand> = {},
  ): ValidateCommand {
    return {
      sessionId: credential.sessionId,
      tokenDigest: credential.tokenDigest,
      tenantId: TENANT,
      touch: false,
      audienceClientIds: [],
      binding: undefined,
      requirements: undefined,
      minRevision: undefined,
      ...overrides,
    };
  }

  /** Starts all validations in the same event-loop turn, so that the store batches them. */
  async validateTogether(commands: readonly ValidateCommand[]): Promise<ValidateReply[]> {
    return await Promise.all(commands.map((command) => this.store.sessions.validate(command)));
  }

  async validate(
    credential: SessionCredential,
    overrides: Partial<ValidateCommand> = {},
  ): Promise<ValidateReply> {
    return await this.store.sessions.validate(this.validateCommand(credential, overrides));
  }

  async outcome(
    credential: SessionCredential,
    overrides: Partial<ValidateCommand> = {},
  ): Promise<string> {
    return (await this.validate(credential, overrides)).outcome;
  }

  /** Returns the session's stored state without checking a token or tenant. */
  async state({ sessionId }: Pick<SessionCredential, "sessionId">): Promise<string> {
    return (await this.store.sessions.read(sessionId))?.state ?? "gone";
  }

  /** Validates the token in touch mode, which records activity. */
  async touch(credential: SessionCredential): Promise<ValidateReply> {
    return await this.validate(credential, { touch: true });
  }

  /** Reports cache hits, and returns their outcomes. */
  async report(touches: readonly SessionTouch[], tenantIds?: readonly string[]): Promise<string[]> {
    const results = await this.store.sessions.touch(PARTITION, touches, tenantIds);
    return results.map(({ outcome }) => outcome);
  }

  rotateCommand(
    credential: SessionCredential,
    trigger: RotationTrigger,
    overrides: Partial<RotateCommand> = {},
  ): RotateCommand {
    return {
      sessionId: credential.sessionId,
      presentedDigest: credential.tokenDigest,
      trigger,
      successorDigest: freshDigest(),
      nonce: randomBytes(16).toString("hex"),
      recoveryDigest: undefined,
      dataUpdate: undefined,
      request: undefined,
      eventId: this.#eventId(),
      ...overrides,
    };
  }

  async tryRotate(
    credential: SessionCredential,
    trigger: RotationTrigger,
    overrides: Partial<RotateCommand> = {},
  ): Promise<RotateResult> {
    return await this.store.sessions.rotate(this.rotateCommand(credential, trigger, overrides));
  }

  /** Rotates the token and returns the new one. Fails the test if the store rejects it. */
  async rotate(
    credential: SessionCredential,
    trigger: RotationTrigger,
    overrides: Partial<RotateCommand> = {},
  ): Promise<Rotated & SessionCredential> {
    const result = mustBe(await this.tryRotate(credential, trigger, overrides), "rotated");
    return { ...result, sessionId: credential.sessionId, tokenDigest: result.successorDigest };
  }

  async update(
    credential: Pick<SessionCredential, "sessionId">,
    overrides: Partial<UpdateCommand> = {},
  ): Promise<UpdateResult> {
    return await this.store.sessions.update({
      sessionId: credential.sessionId,
      data: Buffer.from("new facts"),
      expectedVersion: 1,
      invalidateCaches: false,
      request: undefined,
      eventId: this.#eventId(),
      ...overrides,
    });
  }

  async revoke(
    credential: Pick<SessionCredential, "sessionId">,
    overrides: Partial<RevokeCommand> = {},
  ): Promise<RevokeResult> {
    return await this.store.sessions.revoke({
      sessionId: credential.sessionId,
      presentedDigest: undefined,
      cause: cause(),
      request: undefined,
      eventId: this.#eventId(),
      ...overrides,
    });
  }

  async revokeSubject(
    overrides: ScopeOverrides & {
      readonly subject?: string;
      readonly exceptSessionId?: string;
    } = {},
  ): Promise<RevokeScopeResult> {
    const { subject = SUBJECT, exceptSessionId, ...rest } = overrides;
    return await this.revokeScope(
      { kind: "subject", tenantId: TENANT, subject, exceptSessionId },
      rest,
    );
  }

  async revokeTenant(
    overrides: {
      readonly tenantId?: string;
      readonly clientId?: string;
      readonly createdBeforeMs?: number;
    } = {},
  ): Promise<RevokeScopeResult> {
    const { tenantId = TENANT, clientId = "", createdBeforeMs } = overrides;
    return await this.revokeScope({ kind: "tenant", tenantId, clientId, createdBeforeMs });
  }

  async revokeScope(
    scope: Parameters<Store["sessions"]["revokeScope"]>[0]["scope"],
    overrides: ScopeOverrides = {},
  ): Promise<RevokeScopeResult> {
    return await this.store.sessions.revokeScope({
      partition: PARTITION,
      scope,
      cause: cause(),
      request: undefined,
      eventId: this.#eventId(),
      ...overrides,
    });
  }

  deviceCommand(overrides: Partial<RevokeDeviceCommand> = {}): RevokeDeviceCommand {
    return {
      tenantId: TENANT,
      subject: SUBJECT,
      deviceId: "laptop",
      progress: undefined,
      cause: cause(),
      request: undefined,
      eventId: this.#eventId(),
      ...overrides,
    };
  }

  #eventId(): string {
    this.#events += 1;
    return `${this.#eventPrefix}-${this.#events}`;
  }
}

/** Registers a contract case as a test that has its own store. */
export type ContractCase = (
  name: string,
  body: (world: World) => Promise<void>,
  options?: Partial<StoreOptions>,
) => void;

/**
 * Returns a contract's `test` function. Each test gets a fresh store that is always closed
 * afterwards. Tests named in `except` are skipped.
 */
export function contractCases(
  createHarness: CreateHarness,
  { except = {} }: ContractOptions,
): ContractCase {
  return (name, body, options) => {
    if (name in except) {
      return;
    }
    it(name, async () => {
      const world = await World.open(createHarness, options);
      try {
        await body(world);
      } finally {
        await world.close();
      }
    });
  };
}

/** Narrows a result to the expected kind, and fails the test if it has another kind. */
export function mustBe<T extends { readonly kind: string }, K extends T["kind"]>(
  result: T,
  kind: K,
): T & { readonly kind: K } {
  if (!isKind(result, kind)) {
    expect.fail(`Expected ${kind}, got ${JSON.stringify(result)}`);
  }
  return result;
}

function isKind<T extends { readonly kind: string }, K extends T["kind"]>(
  result: T,
  kind: K,
): result is T & { readonly kind: K } {
  return result.kind === kind;
}

/** Counts the live sessions of all tenants in `PARTITION`. */
export async function liveCount(world: Pick<World, "store">): Promise<number | undefined> {
  const sizes = await world.store.measure();
  return sizes.find(({ partition }) => partition === PARTITION)?.liveSessions;
}

export async function reapAll(world: World): Promise<void> {
  while ((await world.store.sessions.reap(PARTITION, 1_000)) > 0) {
    // Until nothing is due.
  }
}

export async function revokeTimes(world: World, count: number): Promise<Revision> {
  for (let event = 0; event < count; event += 1) await world.revokeSubject();
  return await world.head();
}
