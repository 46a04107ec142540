import { keyDigest, partitionOf } from "../../session/partition.js";
import { compareRevisions, type Revision } from "../../session/revision.js";
import type { BindingField } from "../../session/rules/checks.js";
import type { ValidateCommand, ValidateReply } from "../commands/validate-session.js";
import { inSteps } from "../in-steps.js";
import { StoreBehindError } from "../store-error.js";
import type { LinkCall, RedisLink } from "./link/redis-link.js";
import { decodeOutcome, readEnd, readRecord } from "./reply/decode-session.js";
import { PackedReader } from "./reply/packed.js";
import { encodeRevision, ReplyList, toBytes } from "./reply/reply.js";

/*
 * Answers tokens. This is the hot path: only the digests of token, tenant and clients
 * go to Redis. The rest of what a request may ask is rare, so it goes as JSON and is
 * absent otherwise.
 *
 * One operation has three scripts. `validate_session` answers one token.
 * `validate_batch` answers some in one step, which is cheaper than its parts.
 * `validate_readonly` writes nothing and is sent where Redis refuses every write.
 */

/** Answers one token. */
export async function validateSession(
  link: RedisLink,
  command: ValidateCommand,
): Promise<ValidateReply> {
  const partition = partitionOf(command.sessionId);
  const minRevision = floorOf(partition, command);
  const call: LinkCall = {
    partition,
    attempt: "validate a token",
    keys: [link.keys.head(partition), link.keys.session(partition, command.sessionId)],
    args: [
      digestOf(command),
      link.keys.tenant(command.tenantId),
      command.touch ? "1" : "0",
      encodeOptions(command),
      minRevision === undefined ? "" : encodeRevision(minRevision),
    ],
  };
  const reply = await link.run("validate_session", call, (code) =>
    code === "MISCONF" ? link.send("validate_readonly", toReadOnly(call)) : undefined,
  );
  return decode(command, toBytes(reply));
}

/** Tokens of one partition. */
interface Batch {
  readonly partition: number;
  readonly commands: readonly ValidateCommand[];
}

/** Answers many tokens of one partition, a few in each step. */
export async function validateBatch(
  link: RedisLink,
  { partition, commands }: Batch,
): Promise<readonly ValidateReply[]> {
  return await inSteps(
    commands,
    async (part) => await validateStep(link, { partition, commands: part }),
  );
}

async function validateStep(
  link: RedisLink,
  { partition, commands }: Batch,
): Promise<readonly ValidateReply[]> {
  const { keys } = link;
  const floor = highestFloor(partition, commands);
  const call: LinkCall = {
    partition,
    attempt: "validate tokens",
    weight: commands.length,
    keys: [
      keys.head(partition),
      ...commands.map(({ sessionId }) => keys.session(partition, sessionId)),
    ],
    args: [
      commands.map(digestOf).join(""),
      commands.map(({ tenantId }) => keys.tenant(tenantId)).join(""),
      commands.map(({ touch }) => (touch ? "1" : "0")).join(""),
      encodeBatchOptions(commands),
      floor === undefined ? "" : encodeRevision(floor),
    ],
  };
  // A batch that is refused for MISCONF answers with no item; single tokens have another script.
  const reply = await link.run("validate_batch", call, (code) =>
    code === "MISCONF" ? Promise.resolve([]) : undefined,
  );
  const list = new ReplyList(reply);
  if (list.length === 0) {
    return await Promise.all(commands.map(async (command) => await validateSession(link, command)));
  }
  return commands.map((command, index) =>
    decode(command, list.bytes(Math.min(index, list.length - 1))),
  );
}

function toReadOnly(call: LinkCall): LinkCall {
  const [token, tenant, , options, floor] = call.args;
  return { ...call, args: [token ?? "", tenant ?? "", options ?? "", floor ?? ""] };
}

/** Finds the revision that the reply must have reached. One of another partition says nothing here. */
function floorOf(partition: number, { minRevision }: ValidateCommand): Revision | undefined {
  return minRevision?.partition === partition ? minRevision : undefined;
}

function highestFloor(
  partition: number,
  commands: readonly ValidateCommand[],
): Revision | undefined {
  let highest: Revision | undefined;
  for (const command of commands) {
    const floor = floorOf(partition, command);
    if (floor !== undefined && (highest === undefined || compareRevisions(floor, highest) > 0)) {
      highest = floor;
    }
  }
  return highest;
}

/** The digest of the token; of a followed session, which presents none, one that no token has. */
function digestOf({ tokenDigest, tokenFamily }: ValidateCommand): string {
  return tokenFamily === undefined ? tokenDigest : "0".repeat(64);
}

function toOptions(command: ValidateCommand): object | undefined {
  const { audienceClientIds, binding, requirements, tenantId, tokenFamily } = command;
  if (
    audienceClientIds.length === 0 &&
    binding === undefined &&
    requirements === undefined &&
    tokenFamily === undefined
  ) {
    return undefined;
  }
  return {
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

function encodeOptions(command: ValidateCommand): string {
  const options = toOptions(command);
  return options === undefined ? "" : JSON.stringify(options);
}

function encodeBatchOptions(commands: readonly ValidateCommand[]): string {
  const entries = commands.flatMap((command, index) => {
    const options = toOptions(command);
    return options === undefined ? [] : [[String(index + 1), options] as const];
  });
  return entries.length === 0 ? "" : JSON.stringify(Object.fromEntries(entries));
}

function decode({ sessionId }: ValidateCommand, packed: Buffer): ValidateReply {
  const reply = decodeAnswer(sessionId, packed);
  if (reply === "behind") {
    throw new StoreBehindError(
      `Cannot validate in partition ${partitionOf(sessionId)}: its log has not reached the revision asked for`,
    );
  }
  return reply;
}

// The codes of lib/answer.lua.
const BEHIND = 255;
const FLAG_AUTHENTICATED = 1;
const FLAG_GRACE = 2;
const FLAG_END = 4;
const FLAG_FAMILY = 64;
const FLAG_RECOVERABLE = 128;
const WARNINGS: readonly (readonly [flag: number, field: BindingField])[] = [
  [8, "ip_address"],
  [16, "user_agent"],
  [32, "device_id"],
];

/**
 * Decodes the answer for one token; "behind" where the log ends before what the caller has seen.
 */
function decodeAnswer(sessionId: string, packed: Buffer): ValidateReply | "behind" {
  const reader = new PackedReader(packed);
  const code = reader.byte();
  if (code === BEHIND) {
    return "behind";
  }
  const outcome = decodeOutcome(code);
  const flags = reader.byte();
  const asOf = {
    partition: partitionOf(sessionId),
    generation: reader.number(),
    sequence: reader.number(),
  };
  const authenticatedAtMs = (flags & FLAG_AUTHENTICATED) === 0 ? undefined : reader.number();
  const graceLeftMs = (flags & FLAG_GRACE) === 0 ? undefined : reader.number();
  const end = (flags & FLAG_END) === 0 ? undefined : readEnd(reader);
  const recoverableForMs = (flags & FLAG_RECOVERABLE) === 0 ? undefined : reader.number();
  const tokenFamily =
    (flags & FLAG_FAMILY) === 0
      ? undefined
      : {
          partition: asOf.partition,
          generation: reader.number(),
          sequence: reader.number(),
        };
  return {
    outcome,
    asOf,
    record: outcome === "valid" ? readRecord(sessionId, reader) : undefined,
    authenticatedAtMs,
    graceLeftMs,
    tokenFamily,
    end,
    recoverableForMs,
    bindingWarnings:
      flags < 8 ? [] : WARNINGS.filter(([flag]) => (flags & flag) !== 0).map(([, field]) => field),
  };
}
