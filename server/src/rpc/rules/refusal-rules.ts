import {
  type ReportRefusalsRequest,
  type ReportRefusalsRequest_Item,
  type ReportRefusalsRequest_OutcomeCount,
  ValidationOutcome,
} from "@coatcheck/proto";

import { identifier, inRange, itemCount, plain, rulesOf, sessionId } from "./field-rules.js";

/** Sessions in one ReportRefusals: as many as one append to the audit trail takes. */
const REFUSAL_ITEMS_MAX = 64;
/** Refusals of one session in one report: more than a service answers between two of them. */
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

/** As many as there are outcomes: each is told once. */
const COUNTS_MAX = 10;

/** The rules of ReportRefusals as a whole. */
export const REPORT_RULES = rulesOf<ReportRefusalsRequest>({
  tenantId: [identifier("tenant_id", (m) => m.tenantId, { bytesMin: 1, bytesMax: 128 })],
  items: [itemCount("items", (m) => m.items, REFUSAL_ITEMS_MAX)],
  // Any number may have found no room.
  omitted: [],
  counts: [
    itemCount("counts", (m) => m.counts, COUNTS_MAX),
    plain("counts.outcome", "different in each entry", (m) => {
      return new Set(m.counts.map(({ outcome }) => outcome)).size === m.counts.length;
    }),
  ],
});

/** The rules of each number of routine refusals. */
export const COUNT_RULES = rulesOf<ReportRefusalsRequest_OutcomeCount>({
  outcome: [
    plain(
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
    plain("items.outcome", "BINDING_MISMATCH", (m) => {
      return m.outcome === ValidationOutcome.BINDING_MISMATCH;
    }),
  ],
  count: [inRange("items.count", (m) => m.count, { min: 1, max: REFUSALS_MAX })],
  bindingFields: [
    plain("items.binding_fields", `distinct names from ${BINDING_FIELDS.join(", ")}`, (m) => {
      return (
        new Set(m.bindingFields).size === m.bindingFields.length &&
        m.bindingFields.every((field) => BINDING_FIELDS.includes(field))
      );
    }),
  ],
});
