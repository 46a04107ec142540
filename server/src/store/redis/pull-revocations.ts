import type { Revision } from "../../session/revision.ts";
import type { IncidentMode } from "../incident.ts";
import { PULL_MAX, type PullResult, type ResumeVerdict } from "../revocation-log.ts";
import { UnsupportedSchemaError } from "../store-error.ts";
import type { ScriptRunner } from "./connection/script-runner.ts";
import type { PullFindings } from "./failover/loss-repair.ts";
import { decodeEvents } from "./scripts/decode-event.ts";
import { SCHEMA } from "./scripts/keys.ts";
import { decodeRevision, ReplyList, toNumber } from "./scripts/reply.ts";

/** The arguments of a pull, which is one read of a partition's revocation log. */
export interface PullCommand {
  readonly partition: number;
  /** The revision after which to read events. If undefined, only the head is returned. */
  readonly from: Revision | undefined;
  readonly limit: number;
  /** The staleness bound that this instance grants to clients, in ms. */
  readonly leaseMaxMs: number;
  /**
   * The deployment id to store if Redis has none yet. It is set only for the partition that holds
   * the id.
   */
  readonly deploymentId: string | undefined;
  /**
   * Set if this instance has not read the log recently, and needs a witness to rule out a restore.
   */
  readonly search: WitnessSearch | undefined;
  /** If the log's generation is lower than this, the pull opens a higher one. */
  readonly lowestGeneration: number;
}

/**
 * The state of a search for a witness: another instance that has read the log continuously and
 * would have noticed a restore. See lib/witness.lua.
 */
export interface WitnessSearch {
  /** The request number from the previous reply, or 0 on the first attempt. */
  readonly asked: number;
  /** True once the instance has stopped waiting for a witness. */
  readonly alone: boolean;
}

interface CompletedPull extends PullFindings {
  readonly kind: "pulled";
  /** The number of the latest probe for votes, or 0. */
  readonly probe: number;
}

/** The pull returned no events because no witness has responded yet. */
interface AwaitingWitness {
  readonly kind: "unwitnessed";
  readonly asked: number;
}

/**
 * Reads the head of the log and the events after a revision. It also works while the partition is
 * closed.
 */
export async function pullRevocations(
  runner: ScriptRunner,
  command: PullCommand,
): Promise<CompletedPull | AwaitingWitness> {
  const { partition, from } = command;
  const seen = runner.state.lastSeenLog(partition);
  const reply = new ReplyList(
    await runner.send("pull_revocations", {
      partition,
      attempt: "read the revocation log",
      keys: [runner.keys.head(partition)],
      args: [
        ...runner.logArguments,
        JSON.stringify({
          partition,
          above: Math.max(runner.state.newGenerationFloor(partition), command.lowestGeneration),
          lowest: command.lowestGeneration,
          window: runner.mode.deposedForMs,
          lmax: command.leaseMaxMs,
          limit: Math.min(Math.max(command.limit, 1), PULL_MAX),
          gen: from?.generation,
          seq: from?.sequence,
          deployment: command.deploymentId,
          rid: seen.replicationId,
          unseen: seen.ageMs,
          left: seen.positionOnPreviousRedis && [
            seen.positionOnPreviousRedis.generation,
            seen.positionOnPreviousRedis.sequence,
          ],
          incident: runner.state.incidents.of(partition),
          ...(command.search && { ...command.search, pulled: seen.storeTimeAtPullMs }),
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
    logContinuity: reply.text(8),
    generation: head.generation,
  };
  runner.state.recordPull(partition, history, seen);
  runner.state.incidents.record(partition, { rank: reply.number(9), mode: reply.text(10) });
  return {
    kind: "pulled",
    result: decodeResult(head, reply),
    deploymentId: reply.text(4),
    found: history.logContinuity,
    lifetimeMs: reply.number(11),
    probe: reply.number(13),
    restart:
      reply.text(12) === ""
        ? undefined
        : { dataUntilMs: reply.number(12), pulledMs: seen.storeTimeAtPullMs },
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

/** Decodes the incident mode. Returns undefined if none is active. */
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
