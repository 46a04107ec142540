import type { RotationTrigger } from "#server/session/outcome.ts";
import * as fc from "fast-check";
import { describe, expect } from "vitest";

import { repetitions } from "../../../kit/random/scale.ts";
import { SEED } from "../../../kit/random/seed.ts";
import {
  type ContractCase,
  freshDigest,
  PARTITION,
  type SessionCredential,
  type World,
} from "../world.ts";

/*
 * Runs random sequences of session operations against the store and against a minimal model. In the
 * model, a session is active until it is revoked, individually or by a cutoff, or reaches a
 * deadline. The model has no indexes, generations, request ids or grace periods, but the store must
 * still agree with it (S-08: a revoked session never becomes active; S-02: a guessed token never
 * yields a session).
 */

const IDLE_MS = 40_000;
const ABSOLUTE_MS = 400_000;
const SUBJECTS = ["alice", ""];

interface ModelSession {
  credential: SessionCredential;
  readonly subject: string;
  readonly createdAtMs: number;
  lastSeenAtMs: number;
  revoked: boolean;
}

type Step =
  | { readonly kind: "create"; readonly subject: number }
  | { readonly kind: "advance"; readonly ms: number }
  | { readonly kind: "use" | "report" | "update" | "revoke" | "guess"; readonly pick: number }
  | { readonly kind: "rotate"; readonly pick: number; readonly trigger: RotationTrigger }
  | { readonly kind: "revoke-others" | "replace"; readonly pick: number }
  | { readonly kind: "revoke-subject" | "revoke-tenant" | "revoke-device" | "reap" | "fork" };

const pick = fc.nat({ max: 7 });
const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 5, arbitrary: fc.record({ kind: fc.constant("create"), subject: fc.nat({ max: 1 }) }) },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant("advance"), ms: fc.nat({ max: 30_000 }) }),
  },
  {
    weight: 8,
    arbitrary: fc.record({
      kind: fc.constantFrom("use", "report", "update", "revoke", "guess"),
      pick,
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant("rotate"),
      pick,
      trigger: fc.constantFrom("periodic", "login", "privilege-change"),
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constantFrom("revoke-others", "replace"), pick }) },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constantFrom("revoke-subject", "revoke-tenant", "revoke-device", "reap", "fork"),
    }),
  },
);

/** Applies each step to both the model and the store. */
class Run {
  readonly #world: World;
  readonly #sessions: ModelSession[] = [];
  #nowMs = 0;

  constructor(world: World) {
    this.#world = world;
  }

  async take(next: Step): Promise<void> {
    if ("pick" in next) {
      const session = this.#sessions[next.pick % Math.max(this.#sessions.length, 1)];
      if (session !== undefined) {
        await this.#takeOn(session, next);
      }
      return;
    }
    switch (next.kind) {
      case "create":
        await this.#create(SUBJECTS[next.subject] ?? "");
        return;
      case "advance":
        this.#nowMs += next.ms;
        await this.#world.setTime(this.#nowMs);
        return;
      case "revoke-subject":
        await this.#world.revokeSubject();
        this.#end(({ subject }) => subject === "alice");
        return;
      case "revoke-tenant":
        await this.#world.revokeTenant();
        this.#end(() => true);
        return;
      case "revoke-device":
        await this.#world.store.sessions.revokeDevice(this.#world.deviceCommand());
        this.#end(({ subject }) => subject === "alice");
        return;
      case "reap":
        await this.#world.store.sessions.reap(PARTITION, 100);
        return;
      case "fork":
        await this.#world.openGeneration();
        return;
    }
  }

  /** Compares the model with the store for every session. */
  async compare(): Promise<void> {
    const replies = await this.#world.validateTogether(
      this.#sessions.map(({ credential }) => this.#world.validateCommand(credential)),
    );
    expect(replies.map(({ outcome }) => outcome === "valid")).toEqual(
      this.#sessions.map((session) => this.#isLive(session)),
    );
    for (const [index, session] of this.#sessions.entries()) {
      const isDenied = ["revoked", "rotated", "not-found"].includes(replies[index]?.outcome ?? "");
      expect(isDenied || !session.revoked).toBe(true);
    }
  }

  async #takeOn(
    session: ModelSession,
    next: Extract<Step, { readonly pick: number }>,
  ): Promise<void> {
    const { credential } = session;
    const wasLive = this.#isLive(session);
    switch (next.kind) {
      case "use":
        await this.#world.touch(credential);
        this.#use(session);
        return;
      case "report":
        await this.#world.store.sessions.touch(PARTITION, [{ ...credential, idleForMs: 0 }]);
        this.#use(session);
        return;
      case "update":
        await this.#world.update(credential);
        return;
      case "guess":
        await this.#world.touch({ ...credential, tokenDigest: freshDigest() });
        await this.#world.tryRotate({ ...credential, tokenDigest: freshDigest() }, "login");
        await this.#world.revoke(credential, { presentedDigest: freshDigest() });
        return;
      case "revoke":
        await this.#world.revoke(credential);
        session.revoked = true;
        return;
      case "replace":
        await this.#world.store.sessions.replace({
          sessionId: credential.sessionId,
          presentedDigest: credential.tokenDigest,
          successorId: "successor",
          eventId: `replace-${credential.sessionId}`,
        });
        session.revoked = true;
        return;
      case "revoke-others":
        await this.#world.revokeSubject({ exceptSessionId: credential.sessionId });
        if (wasLive && session.subject === "alice") {
          this.#end((other) => other.subject === "alice" && other !== session);
        }
        return;
      case "rotate": {
        const result = await this.#world.tryRotate(credential, next.trigger);
        expect(result.kind === "rotated").toBe(wasLive);
        if (result.kind === "rotated") {
          session.credential = { ...credential, tokenDigest: result.successorDigest };
        }
      }
    }
  }

  async #create(subject: string): Promise<void> {
    const created = await this.#world.create({
      subject,
      policy: {
        idleTimeoutMs: IDLE_MS,
        absoluteTimeoutMs: ABSOLUTE_MS,
        touchIntervalMs: 0,
        rotationGraceMs: 5_000,
        maxSessionsPerSubject: 3,
        limitAction: "evict-oldest",
      },
    });
    const expected = this.#sessions
      .filter((session) => session.subject === "alice" && this.#isLive(session))
      .map(({ credential }) => credential.sessionId);
    expect(created.evicted.every((sessionId) => expected.includes(sessionId))).toBe(true);
    const excess = subject === "alice" ? Math.max(expected.length - 2, 0) : 0;
    expect(created.evicted).toHaveLength(excess);
    this.#end(({ credential }) => created.evicted.includes(credential.sessionId));
    const { sessionId, tokenDigest } = created;
    this.#sessions.push({
      credential: { sessionId, tokenDigest },
      subject,
      createdAtMs: this.#nowMs,
      lastSeenAtMs: this.#nowMs,
      revoked: false,
    });
  }

  #use(session: ModelSession): void {
    if (this.#isLive(session)) {
      session.lastSeenAtMs = this.#nowMs;
    }
  }

  #end(matches: (session: ModelSession) => boolean): void {
    for (const session of this.#sessions) {
      // An expired session may already have left the subject's index, so a revocation can miss it.
      // It is invalid either way.
      session.revoked ||= this.#isLive(session) && matches(session);
    }
  }

  #isLive({ revoked, createdAtMs, lastSeenAtMs }: ModelSession): boolean {
    return (
      !revoked && this.#nowMs < createdAtMs + ABSOLUTE_MS && this.#nowMs < lastSeenAtMs + IDLE_MS
    );
  }
}

/** Tests the store against the reference model. */
export function describeModel(test: ContractCase): void {
  describe("random sequences of commands", () => {
    for (let run = 0; run < 20; run += 1) {
      const seed = SEED + run;
      test(`the store and a reference model agree on which sessions are valid, seed ${seed}, S-08`, async (world) => {
        const steps = await fc.sample(fc.array(step, { minLength: 30, maxLength: 60 }), {
          seed,
          numRuns: repetitions(12),
        });
        const model = new Run(world);
        for (const next of steps.flat()) {
          await model.take(next);
          await model.compare();
        }
      });
    }
  });
}
