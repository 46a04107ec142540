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

/** Checks how much data a Redis restart would lose, and whether the last write to disk failed. */
export function checkPersistence(
  state: NodeState,
  { isDurable, hasJournal }: { readonly isDurable: boolean; readonly hasJournal: boolean },
): readonly Finding[] {
  if (isDurable) return [ok("persistence", "the service is declared to store every write durably")];
  return [...checkDisk(state), checkFiles(state, hasJournal)];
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

function checkFiles(
  { info, config, isConfigDenied, isEnterprise = false }: NodeState,
  hasJournal: boolean,
): Finding {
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
  const fix = isEnterprise ? configSet("appendonly", "yes", isEnterprise) : ENABLE_APPEND_ONLY;
  const save = config.get("save");
  if (save === undefined) {
    return unreadable(
      "persistence",
      "appendonly is no, so a crash loses the revocations since the last snapshot, if " +
        `there is one. ${fix}. ${unknown("The snapshot setting save", isConfigDenied)}`,
      isConfigDenied,
    );
  }
  if (save === "" && !hasSnapshot(info)) {
    return refuse(
      "persistence",
      "appendonly is no and snapshots are off, so a Redis restart loses every session and " +
        `revocation. ${fix}`,
    );
  }
  const leftover =
    save === "" ? "save is empty, but Redis has loaded or written a snapshot, and " : "";
  const loss = `${leftover}appendonly is no, so a crash loses the revocations since the last snapshot`;
  if (hasJournal) return warn("persistence", `${loss}, and only the journals restore them. ${fix}`);
  const detail =
    `${loss}, and those sessions are valid again. ${fix}. If this Redis cannot have an ` +
    "append-only file, set COATCHECK_JOURNAL_DIR on every instance";
  return { ...refuse("persistence", detail), cause: "snapshots-only" };
}

/**
 * True if Redis has loaded or written a snapshot, which it loads at a restart whatever `save` is.
 * Replication does both by itself, and neither a failover nor a new replica may block a restart.
 */
function hasSnapshot(info: NodeState["info"]): boolean {
  if (info.get("repl_backlog_active") === "1") return false;
  return ["rdb_saves", "rdb_last_load_keys_loaded"].some((name) => Number(info.get(name)) > 0);
}
