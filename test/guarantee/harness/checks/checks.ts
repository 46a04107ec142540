import { checkCauses } from "./causes.js";
import type { Evidence } from "./evidence.js";
import { checkFollowed } from "./followed.js";
import { checkRemovedKeys } from "./removed-keys.js";
import {
  checkBarrier,
  checkBound,
  checkConditions,
  checkDeadlines,
  checkProof,
  checkResurrection,
  checkRevisions,
} from "./staleness.js";
import { checkNothingMissed, checkStreams } from "./streams.js";
import type { CheckResult } from "./violation.js";
import { checkAppliedOnce, checkNoLostWrite, checkNotApplied } from "./writes.js";

export const CHECKS: readonly ((evidence: Evidence) => CheckResult)[] = [
  ...[checkBound, checkProof, checkBarrier, checkDeadlines, checkResurrection],
  ...[checkRevisions, checkConditions, checkCauses, checkFollowed, checkRemovedKeys],
  ...[checkStreams, checkNothingMissed],
  ...[checkNoLostWrite, checkAppliedOnce, checkNotApplied],
];
