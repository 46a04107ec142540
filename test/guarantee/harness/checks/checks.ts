import { checkCauses } from "./causes.ts";
import type { Evidence } from "./evidence.ts";
import { checkFollowed } from "./followed.ts";
import { checkRemovedKeys } from "./removed-keys.ts";
import {
  checkBarrier,
  checkBound,
  checkConditions,
  checkDeadlines,
  checkProof,
  checkResurrection,
  checkRevisions,
} from "./staleness.ts";
import { checkNothingMissed, checkStreams } from "./streams.ts";
import type { CheckResult } from "./violation.ts";
import { checkAppliedOnce, checkNoLostWrite, checkNotApplied } from "./writes.ts";

export const CHECKS: readonly ((evidence: Evidence) => CheckResult)[] = [
  ...[checkBound, checkProof, checkBarrier, checkDeadlines, checkResurrection],
  ...[checkRevisions, checkConditions, checkCauses, checkFollowed, checkRemovedKeys],
  ...[checkStreams, checkNothingMissed],
  ...[checkNoLostWrite, checkAppliedOnce, checkNotApplied],
];
