import { keyDigest, partitionOf } from "../../session/partition.ts";
import type { BindingField } from "../../session/rules/checks.ts";
import type { SessionTouch, TouchResult } from "../commands/touch-sessions.ts";
import type { ValidateCommand, ValidateReply } from "../commands/validate-session.ts";
import { inSteps } from "../steps.ts";
import { StoreBehindError } from "../store-error.ts";
import { isRefusal } from "./connection/redis-error.ts";
import type { PartitionCall, ScriptRunner } from "./connection/script-runner.ts";
import { batchPerTurn, type Queued } from "./connection/turn-batches.ts";
import { decodeOutcome, readEnd, readRecord } from "./scripts/decode-session.ts";
import { tenantDigest } from "./scripts/keys.ts";
import { encodeRevision, PackedReader, type Reply, ReplyList, toBytes } from "./scripts/reply.ts";

/*
 * Validates tokens in Redis. This is the hot path, so a typical request sends only the digests of
 * the token and the tenant, and the touch flag. Less common options are sent as JSON, and only if
 * present.
 *
 * Validations for the same partition in the same event loop turn are batched into one script call,
 * regardless of their caller. A request never joins a batch that was already sent, and identical
 * tokens are not deduplicated. Every result is therefore read after its request arrived, and
 * reflects all revocations that were confirmed before then (R1).
 */

type QueuedValidation = Queued<ValidateCommand, ValidateReply>;

const DIGEST_CHARS = 64;
const TOUCH_RESULT_BYTES = 9;

/** A placeholder digest that matches no token. */
const PLACEHOLDER_DIGEST = "0".repeat(DIGEST_CHARS);

/** Returns the store's `validate` function, which batches the calls of one event loop turn. */
export function createBatchingValidator(
  runner: ScriptRunner,
): (command: ValidateCommand) => Promise<ValidateReply> {
  const enqueue = batchPerTurn<ValidateCommand, ValidateReply>(runner, (partition, requests) =>
    sendBatch(runner, partition, requests),
  );
  return (command) => enqueue(partitionOf(command.sessionId), command);
}

/** Runs one script for a batch, and settles its requests or returns them to be sent again. */
async function sendBatch(
  runner: ScriptRunner,
  partition: number,
  requests: readonly QueuedValidation[],
): Promise<readonly QueuedValidation[]> {
  // One corrupt record fails the whole batch. So does one missing key during a slot migration, even
  // for a forged token. Resending the requests individually limits the failure to that request.
  function splitBatchOnError(code: string): Promise<Reply> | undefined {
    const mayBeCausedByOneRequest = code === "TRYAGAIN" || !isRefusal(code);
    return requests.length > 1 && mayBeCausedByOneRequest ? Promise.resolve(null) : undefined;
  }
  const call = toScriptCall(runner, partition, requests);
  const reply = await runner.run("validate_session", call, (code) =>
    code === "MISCONF"
      ? runner.send("validate_readonly", call, splitBatchOnError)
      : splitBatchOnError(code),
  );
  if (reply === null && requests.length > 1) return requests;
  const replies = new ReplyList(reply);
  // Even a malformed reply settles a request, so that resending ends.
  const settled = Math.max(1, replies.length);
  resolveAll(requests.slice(0, settled), replies);
  return requests.slice(settled);
}

function resolveAll(requests: readonly QueuedValidation[], replies: ReplyList): void {
  requests.forEach(({ item: command, resolve, reject }, index) => {
    try {
      resolve(decodeResult(command.sessionId, replies.bytes(index)));
    } catch (error) {
      reject(error);
    }
  });
}

function toScriptCall(
  runner: ScriptRunner,
  partition: number,
  requests: readonly QueuedValidation[],
): PartitionCall {
  const keys = [runner.keys.head(partition)];
  let packedRequests = "";
  let optionsByIndex: Record<number, object> | undefined;
  for (const { item: command } of requests) {
    const commandOptions = toScriptOptions(partition, command);
    if (commandOptions !== undefined) (optionsByIndex ??= {})[keys.length] = commandOptions;
    keys.push(runner.keys.session(partition, command.sessionId));
    packedRequests +=
      digestOf(command) + tenantDigest(command.tenantId) + (command.touch ? "1" : "0");
  }
  const args = [packedRequests, optionsByIndex === undefined ? "" : JSON.stringify(optionsByIndex)];
  const batchSize = requests.length;
  return {
    partition,
    attempt: "validate a token",
    weight: batchSize,
    isShared: batchSize > 1,
    keys,
    args,
  };
}

/**
 * Always returns 64 characters, even without a token, because a shorter value would misalign the
 * other requests in the batch.
 */
function digestOf({ tokenDigest }: ValidateCommand): string {
  return tokenDigest.length === DIGEST_CHARS ? tokenDigest : PLACEHOLDER_DIGEST;
}

function toScriptOptions(partition: number, command: ValidateCommand): object | undefined {
  const { audienceClientIds, binding, requirements, tenantId, tokenFamily } = command;
  // A revision from another partition cannot be compared with this log, so ignore it.
  const revision = command.minRevision?.partition === partition ? command.minRevision : undefined;
  if (
    revision === undefined &&
    audienceClientIds.length === 0 &&
    binding === undefined &&
    requirements === undefined &&
    tokenFamily === undefined
  ) {
    return undefined;
  }
  return {
    ...(revision === undefined ? {} : { revision: encodeRevision(revision) }),
    ...(tokenFamily === undefined ? {} : { family: encodeRevision(tokenFamily) }),
    ...(audienceClientIds.length === 0
      ? {}
      : { audience: audienceClientIds.map((clientId) => keyDigest(tenantId, clientId)) }),
    ...(binding === undefined
      ? {}
      : {
          binding: {
            ip: binding.ipAddress,
            agent: binding.userAgent,
            device: binding.deviceId,
          },
        }),
    ...(requirements === undefined
      ? {}
      : {
          requirements: {
            aal: requirements.minAal,
            age: requirements.maxAuthAgeMs,
            amr: requirements.requiredAmr,
          },
        }),
  };
}

// These codes and flags must match lib/answer.lua.
const CODE_BEHIND_MIN_REVISION = 255;
const FLAG_HAS_AUTH_TIME = 1;
const FLAG_IN_GRACE_PERIOD = 2;
const FLAG_SESSION_END = 4;
const FLAG_TOKEN_FAMILY = 64;
const FLAG_RECOVERABLE = 128;
const BINDING_WARNING_MASK = 8 + 16 + 32;
const BINDING_WARNING_FLAGS: readonly (readonly [flag: number, field: BindingField])[] = [
  [8, "ip_address"],
  [16, "user_agent"],
  [32, "device_id"],
];

/**
 * Decodes the result for one token. Throws `StoreBehindError` if the log has not reached the
 * request's `minRevision`.
 */
function decodeResult(sessionId: string, packedResult: Buffer): ValidateReply {
  const reader = new PackedReader(packedResult);
  const code = reader.byte();
  if (code === CODE_BEHIND_MIN_REVISION) {
    throw new StoreBehindError(
      `Cannot validate a token: the revocation log of partition ${partitionOf(sessionId)} ` +
        "has not reached the request's min_revision",
    );
  }
  const outcome = decodeOutcome(code);
  const flags = reader.byte();
  const asOfRevision = reader.revision(partitionOf(sessionId));
  const authenticatedAtMs = (flags & FLAG_HAS_AUTH_TIME) === 0 ? undefined : reader.number();
  const graceLeftMs = (flags & FLAG_IN_GRACE_PERIOD) === 0 ? undefined : reader.number();
  const sessionEnd = (flags & FLAG_SESSION_END) === 0 ? undefined : readEnd(reader);
  const recoverableForMs = (flags & FLAG_RECOVERABLE) === 0 ? undefined : reader.number();
  const tokenFamily =
    (flags & FLAG_TOKEN_FAMILY) === 0 ? undefined : reader.revision(asOfRevision.partition);
  return {
    outcome,
    asOf: asOfRevision,
    touchDueInMs: outcome === "valid" ? reader.number() : 0,
    record: outcome === "valid" ? readRecord(sessionId, reader) : undefined,
    authenticatedAtMs,
    graceLeftMs,
    tokenFamily,
    end: sessionEnd,
    recoverableForMs,
    bindingWarnings:
      (flags & BINDING_WARNING_MASK) === 0
        ? []
        : BINDING_WARNING_FLAGS.filter(([flag]) => (flags & flag) !== 0).map(([, field]) => field),
  };
}

/** A batch of touches for sessions in one partition. */
interface TouchBatch {
  readonly partition: number;
  readonly touches: readonly SessionTouch[];
  /** If set, sessions of other tenants are reported as not found. */
  readonly tenantIds: readonly string[] | undefined;
}

/** Records the activity that clients reported for cache hits, a few sessions per script call. */
export async function touchSessions(
  runner: ScriptRunner,
  { touches, ...call }: TouchBatch,
): Promise<readonly TouchResult[]> {
  return await inSteps(
    touches,
    async (batch) => await sendTouchBatch(runner, { ...call, touches: batch }),
  );
}

async function sendTouchBatch(
  runner: ScriptRunner,
  { partition, touches, tenantIds }: TouchBatch,
): Promise<readonly TouchResult[]> {
  const { keys } = runner;
  const reply = await runner.run("touch_sessions", {
    partition,
    attempt: "record session activity",
    weight: touches.length,
    keys: [
      keys.head(partition),
      ...touches.map(({ sessionId }) => keys.session(partition, sessionId)),
    ],
    args: [
      touches.map(({ tokenDigest }) => tokenDigest).join(""),
      // The leading "-" keeps an empty tenant list from being read as "any tenant".
      tenantIds === undefined ? "" : ["-", ...tenantIds.map(tenantDigest)].join(" "),
      ...touches.map(({ idleForMs, tenantId }) => {
        const ageMs = Math.max(0, Math.trunc(idleForMs));
        return tenantId === undefined ? ageMs : `${ageMs} ${tenantDigest(tenantId)}`;
      }),
    ],
  });
  const results = toBytes(reply);
  const reader = new PackedReader(results);
  const done = touches
    .slice(0, Math.max(1, results.length / TOUCH_RESULT_BYTES))
    .map(() => ({ outcome: decodeOutcome(reader.byte()), touchDueInMs: reader.number() }));
  const rest = { partition, tenantIds, touches: touches.slice(done.length) };
  return [...done, ...(await touchSessions(runner, rest))];
}
