import {
  type BatchRevokeSessionsRequest,
  type BatchRevokeSessionsResponse,
  InitiatingEntity,
} from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.js";
import { partitionOf } from "../../session/partition.js";
import { laterRevision, type Revision } from "../../session/revision.js";
import { afterFirstEffect } from "../../store/after-first-effect.js";
import type { RevokeCommand, RevokeResult } from "../../store/commands/revoke-session.js";
import type { CallContext } from "../calls/call-context.js";
import { inEveryPartition } from "../calls/every-partition.js";
import { preconditionOf } from "../calls/precondition.js";
import { refuseReusedId, requestRecord } from "../calls/repeatable-call.js";
import { tellCaches, type TellingEnvironment } from "../calls/tell-caches.js";
import { enforceRules } from "../rules/field-rules.js";
import { BATCH_REVOKE_RULES } from "../rules/termination-rules.js";
import { toWireRevision } from "../wire/convert.js";
import { causeEffect, causeOf } from "../wire/revocation-cause.js";
import { RpcError } from "../wire/status.js";
import type { RevokingEnvironment } from "./revoke-all-sessions.js";

/**
 * Ends each session of a list as RevokeSession does, those of a partition one after the other. So
 * a call that stops half-way has ended some, and a repeat ends the rest. Caches are told of those
 * without a record last: that has a rate, which must keep no other session from ending.
 */
export async function batchRevokeSessions(
  environment: RevokingEnvironment & TellingEnvironment,
  request: BatchRevokeSessionsRequest,
  context: CallContext,
): Promise<BatchRevokeSessionsResponse> {
  enforceRules(BATCH_REVOKE_RULES, request);
  const { store, counters, waits } = environment;
  const commands = [...new Set(request.sessionIds)].map((id) => commandOf(id, request, context));
  const results = new Map<RevokeCommand, RevokeResult>();
  let revoked = 0;
  async function each(
    some: readonly RevokeCommand[],
    revoke: (command: RevokeCommand) => Promise<RevokeResult>,
  ): Promise<void> {
    async function revokeIn(partition: number): Promise<void> {
      for (const command of some.filter(({ sessionId }) => partitionOf(sessionId) === partition)) {
        const step = revoke(command);
        const result = refuseReusedId(revoked === 0 ? await step : await afterFirstEffect(step));
        results.set(command, result);
        if (result.kind !== "revoked") continue;
        revoked += 1;
        counters.countEvents(1);
        counters.countEnded(command.cause.reason, 1);
      }
    }
    const partitions = new Set(some.map(({ sessionId }) => partitionOf(sessionId)));
    await inEveryPartition("revoke sessions", revokeIn, [...partitions]);
  }
  await each(commands, async (command) => await store.revoke(command));
  const unknown = commands.filter((command) => results.get(command)?.kind === "no-record");
  try {
    await each(
      unknown,
      async (command) => await tellCaches(environment, command, context.callerKey),
    );
  } catch (error) {
    throw revoked > 0 && error instanceof RpcError ? endedButUntold(revoked) : error;
  }
  const logged = [...results.values()].filter((result) => "revision" in result);
  const alreadyRevoked = logged.filter(({ kind }) => kind === "already-revoked").length;
  const revisions = latestOfEachPartition(logged.map(({ revision }) => revision));
  const leaseMaxMs = Math.max(0, ...logged.map((one) => one.leaseMaxMs));
  return {
    revoked,
    alreadyRevoked,
    notFound: commands.length - revoked - alreadyRevoked,
    revisions: revisions.map(toWireRevision),
    ...(await waits.reach(request.propagation, { revisions, leaseMaxMs }, context)),
  };
}

function commandOf(
  sessionId: string,
  request: BatchRevokeSessionsRequest,
  context: CallContext,
): RevokeCommand {
  const caused = { ...request, initiatingEntity: InitiatingEntity.ADMIN };
  return {
    sessionId,
    presentedDigest: undefined,
    precondition: preconditionOf(context.caller, request),
    cause: causeOf(caused),
    request: requestRecord({
      method: "BatchRevokeSessions",
      scope: [sessionId],
      requestId: request.requestId,
      effect: causeEffect(caused),
    }),
    eventId: randomBase62(22),
    audit: context.origin,
  };
}

/** The failure of a call that has ended sessions: any other reason would say that it had not. */
function endedButUntold(revoked: number): RpcError {
  return new RpcError(
    "STORE_OUTCOME_UNKNOWN",
    "Ended the sessions that have a record, but could not tell caches of all others: repeat later",
    { metadata: { revoked: String(revoked) } },
  );
}

function latestOfEachPartition(revisions: readonly Revision[]): readonly Revision[] {
  const latest = new Map<number, Revision>();
  for (const one of revisions) {
    latest.set(one.partition, laterRevision(latest.get(one.partition) ?? one, one));
  }
  return [...latest.values()];
}
