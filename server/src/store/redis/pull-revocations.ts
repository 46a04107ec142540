import type { Revision } from "../../session/revision.js";
import type { IncidentMode } from "../incident.js";
import { PULL_MAX, type PullResult, type ResumeVerdict } from "../revocation-log.js";
import { UnsupportedSchemaError } from "../store-error.js";
import { SCHEMA } from "./link/keys.js";
import type { RedisLink } from "./link/redis-link.js";
import { decodeEvents } from "./reply/decode-event.js";
import { decodeRevision, ReplyList, toNumber } from "./reply/reply.js";

/** A pull of one partition, by a replica. */
export interface PullCommand {
  readonly partition: number;
  /** Undefined asks for the head alone. */
  readonly from: Revision | undefined;
  readonly limit: number;
  /** The staleness bound that the replica grants, in ms. */
  readonly leaseMaxMs: number;
  /** The name for the data where it has none. Given where the partition keeps the name. */
  readonly deploymentId: string | undefined;
  /** Given by a replica that has not followed the log, and looks for one that has. */
  readonly search: WitnessSearch | undefined;
}

/** The search of a replica for one that has followed the log: lib/witness.lua. */
export interface WitnessSearch {
  /** The number that the last answer gave it; 0 at first. */
  readonly asked: number;
  /** True if it has waited long enough. */
  readonly alone: boolean;
}

/** The result of a pull, and the name of the data where the pull brought one for it. */
interface Pulled {
  readonly kind: "pulled";
  readonly result: PullResult;
  readonly deploymentId: string;
  /** The word for what there is to tell of the history, as the header of pull_revocations has it. */
  readonly found: string;
}

/** Nothing was read: no replica has answered the search yet. */
interface Unwitnessed {
  readonly kind: "unwitnessed";
  readonly asked: number;
}

/**
 * Reads the head of the log and the events after a position, whether the partition is open or not.
 */
export async function pullRevocations(
  link: RedisLink,
  command: PullCommand,
): Promise<Pulled | Unwitnessed> {
  const { partition, from } = command;
  const seen = link.knowledge.history(partition);
  const reply = new ReplyList(
    await link.send("pull_revocations", {
      partition,
      attempt: "read the revocation log",
      keys: [link.keys.head(partition)],
      args: [
        ...link.logArguments,
        JSON.stringify({
          partition,
          above: link.knowledge.generation(partition),
          lmax: command.leaseMaxMs,
          limit: Math.min(Math.max(command.limit, 1), PULL_MAX),
          gen: from?.generation,
          seq: from?.sequence,
          deployment: command.deploymentId,
          rid: seen.rid,
          unseen: seen.unseen,
          left: seen.left && [seen.left.generation, seen.left.sequence],
          ...(command.search && { ...command.search, pulled: seen.pulled }),
        }),
      ],
    }),
  );
  if (reply.text(0) === "SCHEMA") {
    throw new UnsupportedSchemaError(
      `Cannot use partition ${partition}: its data has schema version ${reply.text(1)}, ` +
        `but this server supports only up to ${SCHEMA}. Upgrade Coatcheck`,
    );
  }
  if (reply.text(0) === "UNWITNESSED") {
    return { kind: "unwitnessed", asked: toNumber(reply.text(1)) };
  }
  const head = decodeRevision(partition, reply.text(1));
  const history = {
    replicationId: reply.text(7),
    found: reply.text(8),
    generation: head.generation,
  };
  link.knowledge.notePull(partition, history, seen);
  return {
    kind: "pulled",
    result: decodeResult(head, reply),
    deploymentId: reply.text(4),
    found: history.found,
  };
}

function decodeResult(head: Revision, reply: ReplyList): PullResult {
  const { partition } = head;
  return {
    head,
    verdict: parseVerdict(reply.text(2)),
    through: decodeRevision(partition, reply.text(3)),
    events: decodeEvents(partition, reply.list(5)),
    incident: decodeIncident(reply.text(6)),
  };
}

const VERDICTS: readonly ResumeVerdict[] = ["continue", "too-old", "history-forked", "behind"];

function parseVerdict(text: string): ResumeVerdict {
  const verdict = VERDICTS.find((known) => known === text);
  if (verdict === undefined) {
    throw new TypeError(
      `The Redis script pull_revocations returned the unknown resume verdict ${JSON.stringify(text)}`,
    );
  }
  return verdict;
}

/** Decodes the incident mode; undefined where none is running. */
function decodeIncident(text: string): IncidentMode | undefined {
  const [left = "", staleness = "", caching, creating] = text.split(" ");
  return left === ""
    ? undefined
    : {
        leftMs: toNumber(left),
        maxStalenessMs: staleness === "-" ? undefined : toNumber(staleness),
        stopCaching: caching === "1",
        stopCreating: creating === "1",
      };
}
