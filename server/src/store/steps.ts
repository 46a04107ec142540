import { bindTraces } from "../tracing/active-traces.ts";
import type { CreateResult, CreateStep } from "./commands/create-session.ts";
import type { SessionRecord } from "./commands/session-record.ts";
import type { ValidateCommand, ValidateReply } from "./commands/validate-session.ts";
import type { SessionStore } from "./session-store.ts";
import {
  StoreBehindError,
  StoreFullError,
  StoreUnavailableError,
  UnsupportedSchemaError,
} from "./store-error.ts";

/** The errors that can tell a caller that nothing was applied. */
const REFUSALS = [StoreUnavailableError, StoreFullError, StoreBehindError, UnsupportedSchemaError];

/**
 * Awaits a later step of a call that has already changed something. A store error is converted to
 * "outcome unknown", because it must not claim that nothing was applied (R5).
 */
export async function afterFirstWrite<Result>(step: Promise<Result>): Promise<Result> {
  try {
    return await step;
  } catch (error) {
    throw error instanceof Error && REFUSALS.some((refusal) => error instanceof refusal)
      ? new StoreUnavailableError(error.message, "unknown")
      : error;
  }
}

/**
 * The maximum number of steps in one creation. They can evict 10,000 sessions, which takes longer
 * than a caller waits. A retry continues from there.
 */
const CREATE_STEPS_MAX = 1000;

/**
 * Creates a session in several short steps, so that a subject with many sessions cannot block the
 * store.
 *
 * Once a step has evicted sessions, the call must not report that nothing was applied, not even
 * through a "limit reached" result. It reports an unknown outcome instead. A retry with the same
 * request id then either finishes the creation or gets that result (R5).
 *
 * @param work runs one step, given the progress of the previous one.
 * @param isAwaited returns false once the caller has gone, which prevents further steps.
 */
export async function createInSteps<Progress>(
  work: (progress: Progress | undefined) => Promise<CreateStep<Progress>>,
  isAwaited: () => boolean = () => true,
): Promise<CreateResult> {
  const step = bindTraces(work);
  let progress: Progress | undefined;
  let evicted = 0;
  for (let count = 0; count < CREATE_STEPS_MAX && (count === 0 || isAwaited()); count += 1) {
    const result = await (evicted === 0 ? step(progress) : afterFirstWrite(step(progress)));
    if (result.kind === "more") {
      ({ progress } = result);
      evicted += result.evicted;
    } else if (result.kind === "created" || evicted === 0) {
      return result;
    } else {
      throw unfinished(evicted);
    }
  }
  throw unfinished(evicted);
}

function unfinished(evicted: number): StoreUnavailableError {
  return new StoreUnavailableError(
    "Cannot create a session: the call stopped before it finished enforcing the session " +
      `limits (${evicted} sessions evicted so far). Retry with the same request id`,
    evicted === 0 ? "no" : "unknown",
  );
}

/**
 * The maximum number of sessions that one script reads. With 8 KiB sessions, this blocks Redis for
 * about 2 ms. Large sessions end a script earlier: see `bytes_left` in `server/lua/lib/base.lua`.
 */
export const SESSIONS_PER_STEP = 32;

// gRPC clients accept 4 MB by default. A session adds under 300 bytes to its stored data.
const PAGE_BYTES_MAX = 3_500_000;
const RECORD_BYTES = 300;

/** Returns the leading records that fit into a page with `usedBytes`. An empty page fits dozens. */
export function fitPage(records: readonly SessionRecord[], usedBytes = 0): SessionRecord[] {
  let bytes = usedBytes;
  return records.filter(({ data }) => (bytes += data.length + RECORD_BYTES) <= PAGE_BYTES_MAX);
}

/**
 * Processes items in small batches, so that other calls can run in between, and returns the results
 * in order. If a batch fails, the earlier batches stay applied.
 */
export async function inSteps<Item, Result>(
  items: readonly Item[],
  work: (part: readonly Item[]) => Promise<readonly Result[]>,
): Promise<readonly Result[]> {
  const step = bindTraces(work);
  const results: Result[] = [];
  for (let first = 0; first < items.length; first += SESSIONS_PER_STEP) {
    results.push(...(await step(items.slice(first, first + SESSIONS_PER_STEP))));
  }
  return results;
}

/** Validates a token without touching its session or checking anything else. */
export function peekToken(
  store: Pick<SessionStore, "validate">,
  token: Pick<ValidateCommand, "sessionId" | "tenantId" | "tokenDigest">,
): Promise<ValidateReply> {
  return store.validate({
    ...token,
    touch: false,
    audienceClientIds: [],
    binding: undefined,
    requirements: undefined,
    minRevision: undefined,
  });
}
