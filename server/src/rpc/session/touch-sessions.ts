import type { TouchSessionsRequest, TouchSessionsResponse } from "@coatcheck/proto";

import { allowedTenantIds, type Caller } from "../../configuration/callers/caller.ts";
import { ceilMillis, millisToDuration, toWireOutcome } from "../../session/codec/convert.ts";
import { partitionOf } from "../../session/partition.ts";
import type { SessionTouch } from "../../store/commands/touch-sessions.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { TOUCH_ITEM_RULES, TOUCH_RULES } from "../validation/session-rules.ts";
import type { SessionContext } from "./session-context.ts";

interface Group {
  readonly indexes: number[];
  readonly touches: SessionTouch[];
}

/**
 * Records activity that SDKs served from their caches. The whole call fails if a partition is
 * unreachable. A retry is harmless, because only a session's latest activity matters.
 */
export async function touchSessions(
  context: SessionContext,
  request: TouchSessionsRequest,
  caller: Caller,
): Promise<TouchSessionsResponse> {
  enforceRules(TOUCH_RULES, request);
  const groups = groupByPartition(request);
  const tenantIds = allowedTenantIds(caller);
  const outcomes = request.items.map(() => toWireOutcome("not-found"));
  const touchDueIn = request.items.map(() => millisToDuration(0));
  await Promise.all(
    [...groups].map(async ([partition, { indexes, touches }]) => {
      const results = await context.store.touch(partition, touches, tenantIds);
      results.forEach(({ outcome, touchDueInMs }, position) => {
        const index = indexes[position];
        if (index === undefined) return;
        outcomes[index] = toWireOutcome(outcome);
        touchDueIn[index] = millisToDuration(touchDueInMs);
      });
    }),
  );
  return { outcomes, schedule: { touchDueIn } };
}

function groupByPartition(request: TouchSessionsRequest): Map<number, Group> {
  const groups = new Map<number, Group>();
  request.items.forEach((item, index) => {
    enforceRules(TOUCH_ITEM_RULES, item);
    const partition = partitionOf(item.sessionId);
    const group = groups.get(partition) ?? { indexes: [], touches: [] };
    group.indexes.push(index);
    group.touches.push({
      sessionId: item.sessionId,
      tenantId: item.tenantId === "" ? undefined : item.tenantId,
      tokenDigest: item.tokenSha256.toString("hex"),
      // Round up, so that activity is never dated too late and the idle timeout never overruns.
      idleForMs: item.idleFor === undefined ? 0 : ceilMillis(item.idleFor),
    });
    groups.set(partition, group);
  });
  return groups;
}
