import { explainReason } from "../connection/failure-reason.ts";
import type { RedisCredentials } from "../connection/login.ts";
import type { RedisTarget } from "../connection/redis-url.ts";
import { type SentinelCensus, takeCensus } from "../connection/sentinel-census.ts";
import { fieldOf, SentinelConnection } from "../connection/sentinel-connection.ts";
import { sentinelOptionsOf } from "../connection/sentinels.ts";
import { advise, type Finding, ok } from "./finding.ts";

/** Whether a failover would work. */
export interface Promotion {
  /** How many Sentinels it can do without. Negative if it would fail, and undefined if unknown. */
  readonly spare?: number | undefined;
  readonly problem?: string;
}

const LOGIN = "sentinel auth-user and auth-pass";
const UNREACHABLE = "is unreachable (NO_SENTINEL)";

/** Asks each Sentinel in the URL whether it could lead a failover. One that can is enough. */
export async function inspectSentinels(
  target: RedisTarget,
  credentials: () => RedisCredentials = () => ({}),
): Promise<Promotion & SentinelCensus & { readonly finding: Finding }> {
  const options = sentinelOptionsOf(target, credentials);
  const sentinels = target.hosts.map((address) => new SentinelConnection(address, options));
  const views = await Promise.all(
    sentinels.map(async (sentinel) => {
      const { address } = sentinel;
      const view = await readPromotion(sentinel);
      sentinel.close();
      return { ...view, name: `${address.host}:${address.port}` };
    }),
  );
  const best = Math.max(...views.map(({ spare }) => spare ?? -1));
  const spare = best < 0 && views.some((view) => view.spare === undefined) ? undefined : best;
  const problems = [...new Set(views.flatMap(({ problem }) => problem ?? []))].map((problem) => {
    const names = views.filter((view) => view.problem === problem).map(({ name }) => name);
    return `${names.join(", ")}: ${problem}`;
  });
  const verdict = `the Sentinels ${(spare ?? 0) < 0 ? "cannot" : "can"} promote a Redis replica`;
  const detail = [spare === undefined ? `cannot tell whether ${verdict}` : verdict, ...problems];
  const reporters = sentinels.filter(({ reportedPrimary }) => reportedPrimary !== undefined);
  const census = takeCensus(sentinels, reporters);
  const shortage = describeMissingSentinels(census);
  if (shortage !== undefined) detail.push(shortage);
  // If no Sentinel is missing, an unreachable one has been replaced.
  const areReplaced =
    shortage === undefined && views.every(({ problem = UNREACHABLE }) => problem === UNREACHABLE);
  // A starting instance knows only the Sentinels in the URL.
  const isUrlOutdated = areReplaced && 2 * reporters.length <= sentinels.length;
  if (isUrlOutdated) detail.push("Update COATCHECK_REDIS_URL, or check the network");
  const isHealthy = areReplaced && !isUrlOutdated;
  return { ...census, spare, finding: (isHealthy ? ok : advise)("sentinels", detail.join(". ")) };
}

/** Describes a lack of Sentinels, or returns undefined if there is none. */
export function describeMissingSentinels({
  answering,
  missing,
}: SentinelCensus): string | undefined {
  return missing > 0 ? `Sentinels that answer: ${answering} of ${answering + missing}` : undefined;
}

async function readPromotion(sentinel: SentinelConnection): Promise<Promotion> {
  await sentinel.poll();
  const { failure } = sentinel;
  if (failure === "SENTINEL_MAXCLIENTS" || failure === "SENTINEL_TLS") {
    return { problem: `${explainReason(failure)} (${failure})` };
  }
  if (failure?.startsWith("SENTINEL_") === true) return { problem: `login failed (${failure})` };
  if (failure === "NO_SENTINEL") return fails(UNREACHABLE);
  if (failure !== undefined) return fails(`names no primary (${failure})`);
  const primary = await sentinel.read("master");
  if (primary === undefined) return hidden("master");
  // The doctor has just reached the primary, so the fault is on the Sentinel's side.
  if (!isMonitored(primary)) return fails(`cannot monitor the primary. Check ${LOGIN}`);
  await sentinel.pollPeers();
  const { peers } = sentinel;
  const known = 1 + Number(fieldOf(primary, "num-other-sentinels"));
  const usable = peers === undefined ? known : 1 + peers.length;
  const needed = Math.max(Number(fieldOf(primary, "quorum")), Math.floor(known / 2) + 1);
  if (usable < needed) {
    return fails(
      `needs ${needed} Sentinels for a failover, but reaches ${usable} of ${known}. Check the ` +
        "quorum, the other Sentinels and sentinel sentinel-pass",
    );
  }
  const obstacle = await findReplicaProblem(sentinel, Number(fieldOf(primary, "num-slaves")));
  return obstacle ?? (peers === undefined ? hidden("sentinels") : { spare: usable - needed });
}

async function findReplicaProblem(
  sentinel: SentinelConnection,
  known: number,
): Promise<Promotion | undefined> {
  if (known === 0) return fails("knows no Redis replica. Finding a new one takes up to 10 s");
  const replicas = (await sentinel.read("replicas"))?.filter(Array.isArray);
  if (replicas === undefined) return hidden("replicas");
  const healthy = replicas.filter(
    (replica) => isMonitored(replica) && fieldOf(replica, "master-link-status") === "ok",
  );
  if (healthy.some((replica) => fieldOf(replica, "slave-priority") !== "0")) return undefined;
  if (replicas.length < known) return { problem: "hides a replica with replica-announced no" };
  if (healthy.length > 0) return fails("every healthy Redis replica has replica-priority 0");
  return fails(`knows no healthy Redis replica. Check the replicas, and ${LOGIN}`);
}

/** A Sentinel learns a node's run id from INFO, so it has none if it could never log in. */
function isMonitored(node: readonly unknown[]): boolean {
  return fieldOf(node, "runid") !== "" && !/_down|disconnected/.test(fieldOf(node, "flags"));
}

function fails(problem: string): Promotion {
  return { spare: -1, problem };
}

function hidden(subcommand: string): Promotion {
  return { problem: `SENTINEL ${subcommand} failed. Grant the user +sentinel|${subcommand}` };
}
