import { compareRevisions, type Revision } from "#server/session/revision.ts";
import { decideResume, type LogHistory } from "#server/session/rules/resume.ts";

import { type Row, rule } from "./rule.ts";

/** Builds a revision with a realistic generation number. `generation` 0 is the oldest. */
function at(generation: number, sequence: number): Revision {
  return { partition: 3, generation: generationOf(generation), sequence };
}

function generationOf(number: number): number {
  return 1_764_000_000_000_000 + number;
}

interface Resumption {
  readonly position: Revision;
  readonly history: LogHistory;
  /** The stream ids of the events that the log still retains. */
  readonly streamIds: readonly string[];
}

function resume(position: Revision, history: LogHistory): Resumption {
  return { position, history, streamIds: streamIdsOf(history) };
}

function streamIdsOf({ head, trimmedThrough, forks }: LogHistory): readonly string[] {
  const generations = [
    ...forks,
    { generation: head.generation, lastSequence: head.sequence },
  ] as const;
  return generations.flatMap(({ generation, lastSequence }) =>
    Array.from({ length: lastSequence }, (_, index) => ({
      partition: 3,
      generation,
      sequence: index + 1,
    }))
      .filter((revision) => compareRevisions(revision, trimmedThrough) > 0)
      .map(({ sequence }) => `${generation}-${sequence}`),
  );
}

/** Generation 10 survived up to 8, generation 20 up to 5, and 30 is now at 7; 10-4 was trimmed. */
const HISTORY: LogHistory = {
  head: at(30, 7),
  trimmedThrough: at(10, 4),
  forks: [
    { generation: generationOf(10), lastSequence: 8 },
    { generation: generationOf(20), lastSequence: 5 },
  ],
};
/** The same history, with all but the newest five events trimmed. */
const TRIMMED: LogHistory = { ...HISTORY, trimmedThrough: at(30, 2) };
/** A log with a single generation and nothing trimmed. */
const ONE: LogHistory = { head: at(30, 7), trimmedThrough: at(30, 0), forks: [] };
/** A log with sixteen generation changes and no events. */
const MANY_FORKS: LogHistory = {
  head: at(17, 0),
  trimmedThrough: at(1, 0),
  forks: Array.from({ length: 16 }, (_, index) => ({
    generation: generationOf(index + 1),
    lastSequence: 0,
  })),
};
/** All of generation 10 was trimmed, and generation 20 has no events. */
const EMPTY_BETWEEN: LogHistory = {
  head: at(30, 1),
  trimmedThrough: at(10, 8),
  forks: [
    { generation: generationOf(10), lastSequence: 8 },
    { generation: generationOf(20), lastSequence: 0 },
  ],
};

type Verdict = ReturnType<typeof decideResume>;

const rows: readonly Row<Resumption, Verdict>[] = [
  ["the log resumes from its newest revision", resume(at(30, 7), HISTORY), "continue"],
  ["the log resumes from just before its newest revision", resume(at(30, 6), HISTORY), "continue"],
  [
    "a position beyond the newest revision means that the store is behind",
    resume(at(30, 8), HISTORY),
    "behind",
  ],
  [
    "a position in a newer generation means that the store is behind",
    resume(at(31, 0), HISTORY),
    "behind",
  ],
  [
    "the log resumes from the start of the current generation",
    resume(at(30, 0), HISTORY),
    "continue",
  ],
  [
    "a log without events resumes from its newest revision",
    resume(at(17, 0), MANY_FORKS),
    "continue",
  ],
  [
    "the log resumes from before an older generation's last surviving event",
    resume(at(20, 4), HISTORY),
    "continue",
  ],
  [
    "the log resumes from an older generation's last surviving event",
    resume(at(20, 5), HISTORY),
    "continue",
  ],
  [
    "a position after an older generation's last surviving event is on a lost timeline",
    resume(at(20, 6), HISTORY),
    "history-forked",
  ],
  [
    "the log resumes from the last surviving event two generations back",
    resume(at(10, 8), HISTORY),
    "continue",
  ],
  [
    "a position after the last surviving event two generations back is on a lost timeline",
    resume(at(10, 9), HISTORY),
    "history-forked",
  ],
  ["the log resumes from sixteen generations back", resume(at(1, 0), MANY_FORKS), "continue"],
  [
    "the log resumes across a generation without events",
    resume(at(10, 8), EMPTY_BETWEEN),
    "continue",
  ],
  [
    "the log resumes from the start of a generation without events",
    resume(at(20, 0), EMPTY_BETWEEN),
    "continue",
  ],
  [
    "a position after the start of a generation without events is on a lost timeline",
    resume(at(20, 1), EMPTY_BETWEEN),
    "history-forked",
  ],
  [
    "a position before the last trimmed event of an older generation is too old",
    resume(at(10, 3), HISTORY),
    "too-old",
  ],
  [
    "the log resumes from the last trimmed event of an older generation",
    resume(at(10, 4), HISTORY),
    "continue",
  ],
  ["the log resumes from the oldest retained event", resume(at(10, 5), HISTORY), "continue"],
  [
    "a position before the last trimmed event of the current generation is too old",
    resume(at(30, 1), TRIMMED),
    "too-old",
  ],
  [
    "the log resumes from the last trimmed event of the current generation",
    resume(at(30, 2), TRIMMED),
    "continue",
  ],
  [
    "an older generation's last surviving event is too old once later events are trimmed",
    resume(at(20, 5), TRIMMED),
    "too-old",
  ],
  [
    "a position on a lost timeline is reported as such even after its generation is trimmed",
    resume(at(20, 6), TRIMMED),
    "history-forked",
  ],
  ["a position older than every known generation is too old", resume(at(9, 0), HISTORY), "too-old"],
  [
    "a position in an unknown generation between two known ones is on a lost timeline",
    resume(at(15, 0), HISTORY),
    "history-forked",
  ],
  [
    "a position in an older generation is too old if no earlier generation is known",
    resume(at(29, 0), ONE),
    "too-old",
  ],
];

/** Decides whether the log can be resumed from a position. */
export const RESUME = rule({
  title: "resuming the revocation log",
  fileName: "resume",
  after: ["log"],
  rows,
  typescript: ({ position, history }) => decideResume(position, history),
  lua: `
  local forks = given.history.forks
  head = { gen = given.history.head.generation, seq = given.history.head.sequence }
  for position, fork in ipairs(forks) do
    local next_gen = forks[position + 1] and forks[position + 1].generation or head.gen
    redis.call('HSET', head_key, 'fork:' .. text(fork.generation),
      text(fork.lastSequence) .. ':' .. text(next_gen))
    redis.call('HSETNX', head_key, 'fork:first', text(fork.generation))
  end
  for _, id in ipairs(given.streamIds) do
    redis.call('XADD', log_key, id, 'kind', 'revoked')
  end
  return decide_resume(given.position.generation, given.position.sequence)`,
});
