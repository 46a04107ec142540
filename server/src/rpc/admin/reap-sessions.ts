import type { ReapSessionsRequest, ReapSessionsResponse } from "@coatcheck/proto";

import { PARTITION_COUNT } from "../../session/partition.ts";
import { reapRound } from "../../store/reaper.ts";
import type { Store } from "../../store/store.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { REAP_RULES } from "../validation/admin-rules.ts";
import { enforceRules } from "../validation/field-rules.ts";

/** Handles ReapSessions by running one reaper round in each partition in turn. */
export async function reapSessions(
  store: Store,
  request: ReapSessionsRequest,
  call: Pick<AdmittedCall, "check">,
): Promise<ReapSessionsResponse> {
  enforceRules(REAP_RULES, request);
  const before = new Map((await store.measure()).map((size) => [size.partition, size]));
  let more = false;
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    call.check();
    more = (await reapRound(store.sessions, partition)) || more;
  }
  let removed = 0;
  for (const size of await store.measure()) {
    const { reapedSessions } = before.get(size.partition) ?? size;
    removed += Math.max(0, size.reapedSessions - reapedSessions);
  }
  return { removed: BigInt(removed), more };
}
