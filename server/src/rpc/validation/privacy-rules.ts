import { type EraseSubjectRequest, type ExportSubjectRequest, Propagation } from "@coatcheck/proto";

import {
  type FieldsOf,
  freeText,
  identifier,
  inRange,
  knownEnum,
  requestId,
  rulesOf,
} from "./field-rules.ts";
import { SUBJECT_BYTES_MAX } from "./owner-rules.ts";
import { REASON_BYTES } from "./revoke-rules.ts";
import { TENANT_ID_BOUNDS } from "./session-rules.ts";

const ERASE_PAGE_MAX = 10_000;

type Subject = Pick<ExportSubjectRequest, "tenantId" | "subject">;

/** The subject is required, because an empty one would match every anonymous session. */
function subject<Message extends Subject>(): FieldsOf<Subject, Message> {
  return {
    tenantId: [identifier("tenant_id", (m) => m.tenantId, TENANT_ID_BOUNDS)],
    subject: [
      identifier("subject", (m) => m.subject, { bytesMin: 1, bytesMax: SUBJECT_BYTES_MAX }),
    ],
  };
}

export const EXPORT_SUBJECT_RULES = rulesOf<ExportSubjectRequest>({
  ...subject<ExportSubjectRequest>(),
  // The handler validates the page token when it parses it.
  pageToken: [],
});

export const ERASE_SUBJECT_RULES = rulesOf<EraseSubjectRequest>({
  ...subject<EraseSubjectRequest>(),
  reasonAdmin: [freeText("reason_admin", (m) => m.reasonAdmin, REASON_BYTES)],
  propagation: [knownEnum("propagation", (m) => m.propagation, Propagation)],
  requestId: [requestId((m) => m.requestId)],
  pageSize: [inRange("page_size", (m) => m.pageSize, { min: 0, max: ERASE_PAGE_MAX })],
  // The handler validates the page token when it parses it.
  pageToken: [],
});
