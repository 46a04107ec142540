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

/** Checks how much data a Redis restart would lose, and whether the last write to disk failed. */
export function checkPersistence(state: NodeState, isDurable: boolean): readonly Finding[] {
  if (isDurable) return [ok("persistence", "the service is declared to store every write durably")];
  return [...checkDisk(state), checkFiles(state)];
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

function checkFiles({ info, config, isConfigDenied, isEnterprise }: NodeState): Finding {
  if (!info.has("aof_enabled")) return warn("persistence", unreported("appendonly"));
  if (info.get("aof_enabled") === "1") {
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
  const fix = configSet("appendonly", "yes", isEnterprise);
  const save = config.get("save");
  if (save === undefined) {
    return unreadable(
      "persistence",
      "appendonly is no, so a crash loses the revocations since the last snapshot, if " +
        `there is one. ${fix}. ${unknown("The snapshot setting save", isConfigDenied)}`,
      isConfigDenied,
    );
  }
  return save === ""
    ? refuse(
        "persistence",
        "appendonly is no and snapshots are off, so a Redis restart loses every session and " +
          `revocation. ${fix}`,
      )
    : warn(
        "persistence",
        `appendonly is no, so a crash loses the revocations since the last snapshot. ${fix}`,
      );
}
