import {
  configSet,
  type Finding,
  ok,
  refuse,
  unknown,
  unreadable,
  unreported,
  warn,
} from "./finding.ts";
import { hasBacklog } from "./known-replication.ts";
import type { NodeState } from "./node-state.ts";

/**
 * With `appendonly yes`, Redis ignores its snapshot at a start, even if it has no other file. Without
 * it, Redis ignores an append-only file, which CONFIG SET then overwrites with the snapshot's data.
 */
const ENABLE_APPEND_ONLY =
  "If Redis lost appendonly yes in its last restart and has stored nothing since, restart it with " +
  "that setting. Otherwise, on every node, run CONFIG SET appendonly yes, wait until INFO " +
  "persistence shows aof_rewrite_in_progress:0, aof_rewrite_scheduled:0 and " +
  "aof_last_bgrewrite_status:ok, and only then run CONFIG REWRITE, edit redis.conf or add " +
  "--appendonly yes to the start command. Doing that first and restarting can load an empty database";

const USE_JOURNAL =
  "If this Redis cannot have an append-only file, set COATCHECK_JOURNAL_DIR on every instance";

const LOSS = "appendonly is no, so a crash loses the revocations since the last snapshot";

/** The error of a difference between INFO's times, which are whole seconds. */
const ROUNDING_S = 1;

/** What protects the revocations besides the node's own files. */
interface Protection {
  readonly isDurable: boolean;
  readonly hasJournal: boolean;
  readonly isReplicated: boolean;
}

/** Checks how much data a Redis restart would lose, and whether the last write to disk failed. */
export function checkPersistence(state: NodeState, protection: Protection): readonly Finding[] {
  if (protection.isDurable) {
    return [ok("persistence", "the service is declared to store every write durably")];
  }
  return [...checkDisk(state), checkFiles(state, protection)];
}

function checkDisk({ info }: NodeState): readonly Finding[] {
  const failed = [
    info.get("aof_last_write_status") === "err" ? "aof_last_write_status is err" : "",
    info.get("rdb_last_bgsave_status") === "err" ? "rdb_last_bgsave_status is err" : "",
  ].filter((text) => text !== "");
  if (failed.length === 0) return [];
  return [
    refuse(
      "disk",
      `the last write to disk failed (${failed.join(", ")}), so Redis may reject ` +
        "revocations and other writes. Check the free space and permissions of Redis's data " +
        "directory",
    ),
  ];
}

function checkFiles(state: NodeState, protection: Protection): Finding {
  const { info, config, isConfigDenied, isEnterprise = false } = state;
  if (!info.has("aof_enabled")) return warn("persistence", unreported("appendonly"));
  // INFO reports the append-only file as off while Redis loads it.
  if (info.get("aof_enabled") === "1" || config.get("appendonly") === "yes") {
    const fsync = config.get("appendfsync");
    if (fsync === undefined) {
      const detail = `appendonly is yes, but ${unknown("appendfsync", isConfigDenied)}`;
      return unreadable("persistence", detail, isConfigDenied);
    }
    if (fsync === "no") {
      return warn(
        "persistence",
        "appendfsync is no, so a machine crash can lose about 30 s of revocations. " +
          configSet("appendfsync", "everysec", isEnterprise),
      );
    }
    const loss = fsync === "everysec" ? ", so a crash can lose about 2 s of writes" : "";
    return ok("persistence", `appendonly is yes and appendfsync is ${fsync}${loss}`);
  }
  return checkSnapshots(state, protection);
}

/** Checks a Redis without an append-only file, which a crash takes back to its snapshot, if any. */
function checkSnapshots(state: NodeState, { hasJournal, isReplicated }: Protection): Finding {
  const { info, config, isConfigDenied, isEnterprise = false } = state;
  const fix = isEnterprise ? configSet("appendonly", "yes", isEnterprise) : ENABLE_APPEND_ONLY;
  const save = config.get("save");
  // `redis-cli --rdb` gets its snapshot without a save, but may write it to the data directory.
  const mayHaveSnapshot = hasSnapshot(info) || (!isReplicated && Number(info.get("sync_full")) > 0);
  // Replication writes and loads snapshots by itself, and neither a failover nor a new Redis replica
  // may block a restart.
  if (save === "" && (!mayHaveSnapshot || (isReplicated && hasBacklog(state)))) {
    return refuse(
      "persistence",
      "appendonly is no and snapshots are off, so a Redis restart loses every session and " +
        `revocation. ${fix}`,
    );
  }
  if (save === undefined) {
    const detail = `${LOSS}, if there is one. ${fix}. ${unknown("The snapshot setting save", isConfigDenied)}`;
    const warning = unreadable("persistence", detail, isConfigDenied);
    if (hasJournal) return warning;
    if (isReplicated) return { ...warning, detail: `${detail}. ${USE_JOURNAL}`, isLogged: true };
    // Until the end, INFO looks the same whether Redis loads a snapshot or its append-only file.
    if (info.get("loading") === "1") {
      return {
        ...warn("persistence", "unknown until Redis has loaded its data"),
        cause: "loading",
      };
    }
    if (!mayHaveSnapshot) {
      const outlook = `${USE_JOURNAL}. Otherwise an instance refuses to start once there is a snapshot`;
      return { ...warning, detail: `${detail}. ${outlook}`, isLogged: true };
    }
  }
  const isScheduled = save !== undefined && save !== "";
  const loss = isScheduled
    ? LOSS
    : `INFO shows that Redis has loaded, written or sent a snapshot, and ${LOSS}`;
  if (hasJournal) return warn("persistence", `${loss}, and only the journals restore them. ${fix}`);
  const detail = [
    `${loss}, and those sessions are valid again`,
    fix,
    USE_JOURNAL,
    ...(!isScheduled && hasBacklog(state) ? ["If it has replicas that are down, start them"] : []),
    ...(save === "" ? ["If it may lose all its data, delete its dump.rdb and restart it"] : []),
  ].join(". ");
  return { ...refuse("persistence", detail), cause: "snapshots-only" };
}

/** True if Redis has loaded or written a snapshot, which it loads at a restart whatever `save` is. */
function hasSnapshot(info: NodeState["info"]): boolean {
  function read(name: string): number {
    return Number(info.get(name));
  }
  if (read("rdb_saves") > 0 || read("rdb_last_load_keys_loaded") > 0) return true;
  // CONFIG RESETSTAT clears the count. The time of the last save begins as that of Redis's start.
  const startedAtS = read("server_time_usec") / 1e6 - read("uptime_in_seconds");
  return read("rdb_last_save_time") > startedAtS + ROUNDING_S;
}
