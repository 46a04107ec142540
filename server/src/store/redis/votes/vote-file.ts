import { z } from "zod";

import { randomBase62 } from "../../../base/random.ts";
import { PARTITION_COUNT } from "../../../session/partition.ts";
import { codeOf, type JournalDirectory } from "../journal/journal-directory.ts";

const generations = z.array(z.int().min(0)).length(PARTITION_COUNT);

const schema = z.object({
  /** Tells this journal from another one that was used under the same name. */
  journal: z.string().min(1).max(64),
  /** For each partition, the highest generation that the voter may have voted in. */
  voted: generations,
  /** For each partition, the number of the latest election that it knows of. */
  elected: generations,
  /** For each partition, the Sentinels' or the cluster's epoch of the primary that it last voted for. */
  epoch: generations.default(zeros),
});

/** The values that a voter keeps through a restart. */
type VoteRecord = z.output<typeof schema>;

/**
 * Reads a voter's record. A missing or damaged one is replaced by that of a new journal (P-135).
 * Rejects with a `RangeError` if the file cannot be read.
 */
export async function readVoteRecord(
  directory: JournalDirectory,
  voter: number,
): Promise<VoteRecord> {
  const name = directory.voteName(voter);
  const text = await directory.read(name).catch((error: unknown) => {
    if (codeOf(error) === "ENOENT") return "";
    throw new RangeError(`Cannot read ${name} in ${directory.path} (${codeOf(error)})`);
  });
  try {
    return schema.parse(JSON.parse(text));
  } catch {
    return { journal: randomBase62(22), voted: zeros(), elected: zeros(), epoch: zeros() };
  }
}

function zeros(): number[] {
  return Array<number>(PARTITION_COUNT).fill(0);
}

/** A voter's record in its journal's directory. */
export class VoteFile {
  /** The values that are on disk, or those of a new journal. */
  saved: VoteRecord;
  readonly #directory: JournalDirectory;
  readonly #name: string;
  readonly #next: VoteRecord;
  #writing: Promise<void> | undefined;

  constructor(directory: JournalDirectory, voter: number, record: VoteRecord) {
    this.#directory = directory;
    this.#name = directory.voteName(voter);
    this.saved = record;
    this.#next = structuredClone(record);
  }

  /** Raises a value, and resolves once it is on disk. */
  async raise(field: "voted" | "elected", partition: number, generation: number): Promise<void> {
    if ((this.saved[field][partition] ?? 0) >= generation) return;
    await this.set(field, partition, Math.max(this.#next[field][partition] ?? 0, generation));
  }

  /** Sets a value, and resolves once it is on disk. Concurrent callers share a write. */
  async set(field: "voted" | "elected" | "epoch", partition: number, value: number): Promise<void> {
    this.#next[field][partition] = value;
    while (this.saved[field][partition] !== this.#next[field][partition]) {
      this.#writing ??= this.#write().finally(() => {
        this.#writing = undefined;
      });
      await this.#writing;
    }
  }

  async #write(): Promise<void> {
    const record = structuredClone(this.#next);
    await this.#directory.replace(this.#name, `${JSON.stringify(record)}\n`);
    this.saved = record;
  }
}
