import {
  type ReportRefusalsRequest,
  type ReportRefusalsRequest_Item,
  type ReportRefusalsRequest_OutcomeCount,
  ValidationOutcome,
} from "@coatcheck/proto";

import { identifier, inRange, itemCount, mustBe, rulesOf, sessionId } from "./field-rules.ts";

/** The maximum number of sessions per report, which matches the audit trail's batch size. */
const REFUSAL_ITEMS_MAX = 64;
/** The maximum count in one entry. It exceeds what a service can reject between two reports. */
const REFUSALS_MAX = 1_000_000;
const ROUTINE_REFUSALS: readonly ValidationOutcome[] = [
  ValidationOutcome.MALFORMED,
  ValidationOutcome.NOT_FOUND,
  ValidationOutcome.EXPIRED_IDLE,
  ValidationOutcome.EXPIRED_ABSOLUTE,
  ValidationOutcome.REVOKED,
  ValidationOutcome.ROTATED,
  ValidationOutcome.INSUFFICIENT_AAL,
  ValidationOutcome.AUTHENTICATION_TOO_OLD,
];
const BINDING_FIELDS: readonly string[] = ["ip_address", "user_agent", "device_id"];

/** The number of validation outcomes, each of which may be reported once. */
const COUNTS_MAX = 10;

export const REPORT_RULES = rulesOf<ReportRefusalsRequest>({
  tenantId: [identifier("tenant_id", (m) => m.tenantId, { bytesMin: 1, bytesMax: 128 })],
  items: [itemCount("items", (m) => m.items, REFUSAL_ITEMS_MAX)],
  // Any number of rejections may have been omitted from the report.
  omitted: [],
  counts: [
    itemCount("counts", (m) => m.counts, COUNTS_MAX),
    mustBe("counts.outcome", "different in each entry", (m) => {
      return new Set(m.counts.map(({ outcome }) => outcome)).size === m.counts.length;
    }),
  ],
});

/** The rules of each entry in `counts`. */
export const COUNT_RULES = rulesOf<ReportRefusalsRequest_OutcomeCount>({
  outcome: [
    mustBe(
      "counts.outcome",
      "an outcome other than UNSPECIFIED, VALID and BINDING_MISMATCH",
      (m) => {
        return ROUTINE_REFUSALS.includes(m.outcome);
      },
    ),
  ],
  count: [inRange("counts.count", (m) => m.count, { min: 1, max: REFUSALS_MAX })],
});

/** The rules of each item of ReportRefusals. */
export const REFUSAL_RULES = rulesOf<ReportRefusalsRequest_Item>({
  sessionId: [sessionId("items.session_id", (m) => m.sessionId)],
  outcome: [
    mustBe("items.outcome", "BINDING_MISMATCH", (m) => {
      return m.outcome === ValidationOutcome.BINDING_MISMATCH;
    }),
  ],
  count: [inRange("items.count", (m) => m.count, { min: 1, max: REFUSALS_MAX })],
  bindingFields: [
    mustBe("items.binding_fields", `distinct names from ${BINDING_FIELDS.join(", ")}`, (m) => {
      return (
        new Set(m.bindingFields).size === m.bindingFields.length &&
        m.bindingFields.every((field) => BINDING_FIELDS.includes(field))
      );
    }),
  ],
});
