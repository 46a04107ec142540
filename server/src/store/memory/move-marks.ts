import type {
  MoveMarks,
  MoveMarksQuery,
  RegisterMigrationCommand,
} from "../commands/move-marks.ts";
import type { MemoryPartition } from "./partition/memory-partition.ts";

export function registerMigration(
  partition: MemoryPartition,
  command: RegisterMigrationCommand,
): void {
  partition.moveMarks.register(command, partition.now());
}

export function readMoveMarks(partition: MemoryPartition, query: MoveMarksQuery): MoveMarks {
  return { head: partition.log.head, ...partition.moveMarks.read(query, partition.now()) };
}
