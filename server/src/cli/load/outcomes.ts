import { ValidationOutcome } from "@coatcheck/proto";

import { call, type Connection } from "../common/connection.ts";
import { CommandError, EXIT } from "../common/exit.ts";

/*
 * The authority rejects an invalid token with the gRPC status OK, and at far less cost than it
 * validates a real token. A load generator cannot distinguish the two, so these checks read the
 * authority's own counters.
 */

/** Counts by name: each outcome of validations (`VALID`, …), `created`, `events` and `watchers`. */
export type Counts = Readonly<Record<string, number>>;

/** The name of an outcome, as the .proto file spells it. */
export function outcomeName(outcome: ValidationOutcome): string {
  return Object.entries(ValidationOutcome).find(([, code]) => code === outcome)?.[0] ?? "UNKNOWN";
}

export function sumCounts(entries: readonly (readonly [string, number])[]): Counts {
  const sums: Record<string, number> = {};
  for (const [name, count] of entries) sums[name] = (sums[name] ?? 0) + count;
  return sums;
}

/** Reads the counters of authority instances and adds them up. */
export async function readCounts(instances: readonly Connection[]): Promise<Counts> {
  const entries: [string, number][] = [];
  for (const instance of instances) {
    const stats = await call(instance, "getStats", {});
    for (const { outcome, count } of stats.outcomes)
      entries.push([outcomeName(outcome), Number(count)]);
    entries.push(
      ["created", Number(stats.sessionsCreated)],
      ["events", Number(stats.eventsAppended)],
      ["watchers", stats.watchers],
    );
  }
  return sumCounts(entries);
}

interface CounterCheck {
  readonly before: Counts;
  readonly after: Counts;
  /** The rise that the generator's successful calls should have caused. */
  readonly expected: Counts;
  /** True if calls failed, which the authority may still have counted. */
  readonly hasFailures?: boolean;
  /** True if other clients use the authority too, so that any counter may rise by more. */
  readonly isShared?: boolean;
}

/** Throws unless the counters rose as expected, and no other did. */
export function checkOutcomes({
  before,
  after,
  expected,
  hasFailures = false,
  isShared = false,
}: CounterCheck): void {
  const mismatches = Object.keys({ ...expected, ...after }).flatMap((name) => {
    const rise = (after[name] ?? 0) - (before[name] ?? 0);
    const wanted = expected[name] ?? 0;
    const mayExceed = isShared || (hasFailures && name in expected);
    const isRight = mayExceed ? rise >= wanted : rise === wanted;
    return isRight ? [] : [`${name} rose by ${rise} instead of ${wanted}`];
  });
  if (mismatches.length > 0) {
    throw invalidRun(
      `the authority's counters do not match the calls sent (${mismatches.join(", ")}). ghz counts a rejected token as OK. If the target has several instances, list each with --instance. If other clients use the authority, pass --shared`,
    );
  }
}

/**
 * Throws if ghz sent a request twice. A repeated mutation changes nothing, but the counters may
 * count it.
 */
export function checkNoRepeats(calls: number, requests: number): void {
  if (calls > requests) {
    throw invalidRun(
      `ghz sent ${calls} calls for ${requests} sessions, but this workload can use each session only once. Omit --total, and set the number of calls with --subjects`,
    );
  }
}

/** The statuses with which an overloaded or rate-limited authority fails a call. */
const REFUSALS = ["ResourceExhausted", "DeadlineExceeded", "Unavailable"];

/** True if every call ended with the expected status or was refused. */
export function hasOnlyRefusals(statuses: Counts, expected: string): boolean {
  return Object.keys(statuses).every((status) => status === expected || REFUSALS.includes(status));
}

/**
 * Throws unless all calls ended with the expected status. In an overload test, it is enough that
 * some were served, shed, timed out or failed by the store. Without a connection, all calls are
 * `Unavailable`.
 */
export function checkStatuses(
  { statuses, errors = {} }: { readonly statuses: Counts; readonly errors?: Counts },
  expected: string,
  isOverload: boolean,
): void {
  const isValid = isOverload
    ? [expected, "ResourceExhausted", "DeadlineExceeded"].some((status) => status in statuses) ||
      Object.keys(errors).some((message) => message.includes("The session store"))
    : Object.keys(statuses).join() === expected;
  if (!isValid) {
    throw invalidRun(
      `calls should end with the status ${expected}, but the counts by status were ${JSON.stringify(statuses)}\n${Object.keys(errors).slice(0, 5).join("\n")}`,
    );
  }
}

function invalidRun(reason: string): CommandError {
  return new CommandError(EXIT.failed, `The run is invalid: ${reason}`);
}
