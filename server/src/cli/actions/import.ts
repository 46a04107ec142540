import { type ForeignSession, SessionState } from "@coatcheck/proto";

import { runBulk } from "../common/bulk.ts";
import type { CommandContext } from "../common/connection.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import type { Printer, Row } from "../common/print.ts";
import { Checkpoint, CheckpointError, type Progress } from "../import/checkpoint.ts";
import { type ForeignPage, ForeignRedisError } from "../import/foreign-redis.ts";
import { FORMATS } from "../import/formats.ts";
import { Importer, ImportStoppedError } from "../import/importer.ts";
import type { Mapping } from "../import/mapping.ts";
import { findUnusedMarkers, MistypedPathError } from "../import/marker-paths.ts";
import { createSourceRedis, type SourceOptions } from "./import-source.ts";

export interface ImportOptions extends Mapping, SourceOptions {
  readonly prefix?: string;
  readonly rate: number;
  readonly checkpoint?: string;
  readonly dryRun?: boolean;
  readonly compare?: boolean;
}

interface ImportJob extends ImportOptions {
  readonly tenantId: string;
}

interface ImportContext {
  readonly importer: Importer;
  readonly checkpoint: Checkpoint | undefined;
  readonly bar: ProgressBar;
}

export async function importSessions(context: CommandContext, job: ImportJob): Promise<void> {
  await runImport(context, job).catch(rethrowAsCommandError);
}

async function runImport(context: CommandContext, job: ImportJob): Promise<void> {
  const { call, print } = context;
  if (job.format !== "spring" && (job.loginClass ?? job.requireRole) !== undefined) {
    throw new CommandError(EXIT.usage, "--login-class and --require-role need --format spring");
  }
  const isComparing = job.compare === true;
  const request = { tenantId: job.tenantId, dryRun: isComparing || job.dryRun === true };
  const unmatchedIds = isComparing ? await findImported(context, job) : new Set<string>();
  const activeImportedCount = unmatchedIds.size;
  async function send(items: ForeignSession[]) {
    const { results } = await call("importSessions", { ...request, items });
    for (const { sessionId } of results) unmatchedIds.delete(sessionId);
    return results;
  }
  // The checkpoint ignores the rate, so that an import can resume at a different rate.
  const checkpoint =
    job.checkpoint === undefined ? undefined : new Checkpoint(job.checkpoint, { ...job, rate: 0 });
  const importer = new Importer({ mapping: job, rate: job.rate, send }, checkpoint?.read());
  const source = createSourceRedis(job);
  const { type, prefix } = FORMATS[job.format];
  const keyFilter = { type, prefix: job.prefix ?? prefix };
  let steps: AsyncGenerator<void> | undefined;
  try {
    const bar = new ProgressBar(await source.open());
    const unusedPaths = await findUnusedMarkers(source.scan(keyFilter, {}), job);
    checkpoint?.write(importer.progress);
    const pages = source.scan(keyFilter, importer.progress.cursors);
    steps = importPages(pages, { importer, checkpoint, bar });
    let isComplete = false;
    await runBulk({
      step: async () => {
        isComplete = (await steps?.next().catch(rethrowAsCommandError))?.done === true;
        return !isComplete;
      },
      report: () => {
        if (!isComplete) bar.end();
        // In an incomplete run, only_here would list sessions that were not compared yet.
        const hasCompared = isComparing && isComplete;
        report(print, importer.progress, {
          attributes_in_no_session: Object.keys(job.attribute ?? {}).filter(
            (name) => isComplete && !importer.progress.attributes.includes(name),
          ),
          paths_in_no_session: unusedPaths,
          ...(hasCompared ? { live_here: activeImportedCount, only_here: [...unmatchedIds] } : {}),
          ...(isComplete ? {} : { incomplete: true }),
        });
        for (const path of unusedPaths) {
          print.note(`No source session has the path ${path}. Check its spelling.`);
        }
      },
      howToFinish: () => "Run the same command again to finish; no session is imported twice.",
    });
  } finally {
    await steps?.return(undefined);
    source.close();
  }
  failUnlessClean(importer.progress, isComparing ? unmatchedIds : undefined);
}

/** Yields after each request and each page. */
async function* importPages(
  pages: AsyncIterable<ForeignPage>,
  { importer, checkpoint, bar }: ImportContext,
): AsyncGenerator<void> {
  for await (const page of pages) {
    yield* importer.importPage(page);
    if (page.cursors === undefined) continue;
    checkpoint?.write(importer.progress);
    bar.show(importer.progress.keys);
    yield;
  }
  bar.end();
  checkpoint?.remove();
}

function report(print: Printer, progress: Progress, findings: Row): void {
  const { counts, refusals, shortened, zoneless } = progress;
  print.one({
    found: totalFound(progress),
    ...counts,
    shortened,
    refusals: Object.entries(refusals).map(([reason, count]) => `${count}: ${reason}`),
    dates_without_zone: zoneless,
    ...findings,
  });
  if (shortened > 0) {
    print.note(
      `${shortened} sessions expire sooner in Coatcheck than in the source store if they stay idle, ` +
        "because the policy's timeouts are shorter. --policy selects the policy.",
    );
  }
  if (zoneless.length > 0) {
    const { timeZone } = new Intl.DateTimeFormat().resolvedOptions();
    print.note(`Times without a zone were read as ${timeZone}. Set TZ if the source uses another.`);
  }
}

function totalFound({ counts }: Progress): number {
  return Object.values(counts).reduce((sum, count) => sum + count, 0);
}

/**
 * Throws a `CommandError` if no session had a subject, any was refused, or the stores differ.
 *
 * @param unmatchedIds the imported sessions without a match in the source; only set for `--compare`.
 */
function failUnlessClean(progress: Progress, unmatchedIds: ReadonlySet<string> | undefined): void {
  const found = totalFound(progress);
  const { refused = 0, missing = 0, anonymous = 0 } = progress.counts;
  if (found === anonymous) {
    throw new CommandError(
      EXIT.failed,
      `Found ${found} sessions in the source Redis, and none with a subject. Check --format, --prefix and --map subject=<path>.`,
    );
  }
  if (refused > 0) {
    throw new CommandError(
      EXIT.failed,
      `${refused} of ${found} source sessions cannot be imported. The report lists the reasons under "refusals".`,
    );
  }
  if (unmatchedIds !== undefined && missing + unmatchedIds.size > 0) {
    throw new CommandError(
      EXIT.failed,
      `The stores differ: ${missing} source sessions are missing from Coatcheck, and ` +
        `${unmatchedIds.size} imported sessions are still active but were not matched in the source (see "only_here").`,
    );
  }
}

/** Returns the ids of the tenant's active sessions that have this import's origin. */
async function findImported(
  { call }: CommandContext,
  { tenantId, origin }: ImportJob,
): Promise<Set<string>> {
  const request = {
    tenantId,
    origin,
    state: SessionState.ACTIVE,
    pageSize: 256,
  };
  const ids = new Set<string>();
  let pageToken = "";
  do {
    const page = await call("findSessions", { ...request, pageToken });
    for (const { sessionId, replacesSessionId } of page.sessions) {
      // A login or recovery keeps the origin but creates a new session id, which no import returns.
      if (replacesSessionId === "") ids.add(sessionId);
    }
    pageToken = page.nextPageToken;
  } while (pageToken !== "");
  return ids;
}

function rethrowAsCommandError(error: unknown): never {
  if (error instanceof CheckpointError) throw new CommandError(EXIT.usage, error.message);
  if (error instanceof MistypedPathError) throw new CommandError(EXIT.usage, error.message);
  if (error instanceof ForeignRedisError) throw new CommandError(EXIT.unavailable, error.message);
  if (error instanceof ImportStoppedError) throw new CommandError(EXIT.failed, error.message);
  throw error;
}

const BAR_WIDTH = 30;

/**
 * Shows the number of scanned keys on standard error. It updates one line on a terminal, and
 * otherwise prints a line for every 10 %.
 */
class ProgressBar {
  readonly #total: number;
  #tenths = 0;

  constructor(total: number) {
    this.#total = total;
  }

  show(keys: number): void {
    // The count can exceed the total, because keys are added and removed during the scan.
    const share = keys >= this.#total ? 1 : keys / this.#total;
    const bar = "#".repeat(Math.floor(share * BAR_WIDTH)).padEnd(BAR_WIDTH, ".");
    const line = `[${bar}] ${Math.floor(share * 100)} %, ${keys} of ${this.#total} keys scanned`;
    const tenths = Math.floor(share * 10);
    if (process.stderr.isTTY) process.stderr.write(`\r${line}`);
    else if (tenths > this.#tenths) process.stderr.write(`${line}\n`);
    this.#tenths = tenths;
  }

  end(): void {
    if (process.stderr.isTTY) process.stderr.write("\n");
  }
}
