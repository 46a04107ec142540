import { existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { call, type Connection } from "#server/cli/common/connection.js";
import {
  TouchMode,
  ValidateSessionRequest,
  type ValidateSessionResponse,
  ValidationOutcome,
} from "@coatcheck/proto";

import {
  checkNoRepeats,
  checkOutcomes,
  checkStatuses,
  outcomeName,
  readCounts,
  sumCounts,
} from "./outcomes.js";
import { type GhzReport, runGhz } from "./program.js";
import { filesOf, type LoadTarget } from "./seed-load.js";
import { partsOf } from "./workloads.js";

/** Enough tokens to notice data that has expired, is used up or belongs to another authority. */
const SAMPLE_TOKENS = 8;
const WATCHERS_POLL_MS = 250;

interface RunOptions {
  /** Flags for each ghz process. */
  readonly flags?: readonly string[];
  /** Every authority instance behind the target. @default the target is a single instance */
  readonly instances?: readonly Connection[] | undefined;
  /** True if other clients use the authority too. */
  readonly isShared?: boolean;
}

/** Runs a seeded load and returns each part's report. Throws if the counters do not match. */
export async function runLoad(
  target: LoadTarget,
  load: string,
  { flags = [], instances = [target.connection], isShared = false }: RunOptions = {},
): Promise<(GhzReport & { readonly name: string })[]> {
  const parts = partsOf(load);
  for (const { name } of parts) await checkSample(target, filesOf(target, load, name).data);

  const before = await readCounts(instances);
  const running = Promise.all(
    parts.map(async (part) => ({
      ...part,
      ...(await runGhz(filesOf(target, load, part.name).config, flags)),
    })),
  );
  // The authority reports only the streams that are open now, so use their peak as the count.
  let watchers = before["watchers"] ?? 0;
  const hasStreams = parts.some(({ effect }) => "watchers" in effect);
  while (hasStreams && (await Promise.race([running, sleep(WATCHERS_POLL_MS)])) === undefined) {
    watchers = Math.max(watchers, (await readCounts(instances))["watchers"] ?? 0);
  }
  const reports = await running;
  const after = { ...(await readCounts(instances)), watchers };

  for (const { name, count, isSingleUse = false } of reports) {
    if (isSingleUse) checkNoRepeats(count, readTokens(filesOf(target, load, name).data).length);
  }
  const effects = reports.flatMap(
    ({ statuses, errors, effect, status = "OK", isOverload = false }) => {
      checkStatuses({ statuses, errors }, status, isOverload);
      return Object.entries(effect).map(
        ([name, each]) => [name, each * (statuses[status] ?? 0)] as const,
      );
    },
  );
  const hasFailures = reports.some(({ statuses }) => Object.keys(statuses).length > 1);
  checkOutcomes({ before, after, expected: sumCounts(effects), hasFailures, isShared });
  return reports;
}

function readTokens(dataPath: string): string[] {
  if (!existsSync(dataPath))
    throw new Error(
      `${dataPath} does not exist. Run "seed" for this workload first, with the same --data directory`,
    );
  return readFileSync(dataPath, "utf8").match(/(?<="token": ?")[^"]*/g) ?? [];
}

/**
 * Validates a few tokens first, because other clients' calls could hide bad tokens in the counters.
 */
async function checkSample({ connection, tenantId }: LoadTarget, dataPath: string): Promise<void> {
  const tokens = readTokens(dataPath);
  const validate = connection.sessions.validateSession.bind(connection.sessions);
  const stride = Math.ceil(tokens.length / SAMPLE_TOKENS);
  for (const token of tokens.filter((_token, index) => index % stride === 0)) {
    const request = ValidateSessionRequest.create({ tenantId, token, touch: TouchMode.PEEK });
    const { outcome, superseded }: ValidateSessionResponse = await call(
      connection,
      validate,
      request,
    );
    if (outcome !== ValidationOutcome.VALID || superseded) {
      const state = superseded ? "rotated" : outcomeName(outcome);
      throw new Error(
        `A token in ${dataPath} cannot be used for the test (its state is ${state}), and ghz would not notice. Run "seed" again, with the same --target and --tenant as this run`,
      );
    }
  }
}
