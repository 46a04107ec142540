import type {
  ReportRefusalsRequest,
  ReportRefusalsRequest_Item,
  ReportRefusalsResponse,
} from "@coatcheck/proto";

import { fromWireOutcome } from "../../session/codec/convert.ts";
import type { AuditOrigin } from "../../store/commands/common.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { COUNT_RULES, REFUSAL_RULES, REPORT_RULES } from "../validation/refusal-rules.ts";
import type { SessionContext } from "./session-context.ts";

/**
 * Records validations that an SDK rejected from its cache. Binding mismatches get one audit entry
 * per session, with their count, and all rejections are added to the metric. No session is touched,
 * because a thief must not keep one alive. The report cannot be verified, so each entry names the
 * reporting caller and the tenant that it reported for.
 */
export function reportRefusals(
  context: SessionContext,
  request: ReportRefusalsRequest,
  origin: AuditOrigin,
): ReportRefusalsResponse {
  enforceRules(REPORT_RULES, request);
  const { tenantId, items, omitted, counts } = request;
  for (const item of items) enforceRules(REFUSAL_RULES, item);
  for (const count of counts) enforceRules(COUNT_RULES, count);
  let refusals = omitted;
  if (omitted > 0) {
    context.onReportedMismatch(
      origin,
      { tenantId, sessionId: "" },
      describeCount(omitted, "more in a cache"),
    );
  }
  for (const item of items) {
    refusals += item.count;
    context.onReportedMismatch(origin, { tenantId, sessionId: item.sessionId }, reasonOf(item));
  }
  if (refusals > 0) context.counters.countCacheRefusals("binding-mismatch", refusals);
  for (const { outcome, count } of counts) {
    const known = fromWireOutcome(outcome);
    if (known !== undefined) context.counters.countCacheRefusals(known, count);
  }
  return {};
}

function reasonOf({ count, bindingFields }: ReportRefusalsRequest_Item): string {
  const fields = bindingFields.length === 0 ? "" : `: ${bindingFields.join(", ")}`;
  return describeCount(count, `in a cache${fields}`);
}

function describeCount(count: number, location: string): string {
  return `BINDING_MISMATCH ${count} × ${location}`;
}
