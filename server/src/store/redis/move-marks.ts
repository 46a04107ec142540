import { keyDigest } from "../../session/partition.ts";
import type {
  MarkedUpdate,
  MoveMarks,
  MoveMarksQuery,
  RegisterMigrationCommand,
} from "../commands/move-marks.ts";
import type { ScriptRunner } from "./connection/script-runner.ts";
import { decodeRevision, ReplyList } from "./scripts/reply.ts";

export async function registerMigration(
  runner: ScriptRunner,
  { partition, tenantIds, keepMs }: RegisterMigrationCommand,
): Promise<void> {
  await runner.run("register_migration", {
    partition,
    attempt: "register a migration",
    keys: [runner.keys.head(partition)],
    args: [JSON.stringify({ tenants: tenantIds ?? [false], keep: keepMs })],
  });
}

export async function readMoveMarks(
  runner: ScriptRunner,
  { partition, tenantId, clientId, subject }: MoveMarksQuery,
): Promise<MoveMarks> {
  const command = {
    tenant_id: tenantId,
    tenant: keyDigest(tenantId),
    client: keyDigest(tenantId, clientId),
    subject: subject === "" ? "" : keyDigest(tenantId, subject),
  };
  const reply = new ReplyList(
    await runner.run("read_move_marks", {
      partition,
      attempt: "check a session of an old store",
      keys: [runner.keys.head(partition)],
      args: [JSON.stringify(command)],
    }),
  );
  const [head = "", update = "", overflow = "", ...cutoffs] = Array.from(
    { length: reply.length },
    (_, index) => reply.text(index),
  );
  return {
    head: decodeRevision(partition, head),
    revocations: cutoffs.filter((cutoff) => cutoff !== ""),
    update: update === "" ? undefined : (JSON.parse(update) as MarkedUpdate),
    overflow: overflow === "" ? undefined : overflow,
  };
}
