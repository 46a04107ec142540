import type { RecoverSessionRequest } from "@coatcheck/proto";

import { requestId, rulesOf } from "./field-rules.js";
import { ownTenant } from "./owner-rules.js";

/** The rules of RecoverSession. */
export const RECOVER_RULES = rulesOf<RecoverSessionRequest>({
  // A malformed token is an answer: MALFORMED.
  recoveryToken: [],
  requestId: [requestId((m) => m.requestId)],
  tenantId: [ownTenant("tenant_id", (m) => m.tenantId)],
  // Only the record tells which versions there are.
  restoreVersion: [],
});
