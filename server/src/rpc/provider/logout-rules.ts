import {
  InitiatingEntity,
  RevocationReason,
  type RevokeProviderSessionsRequest as Request,
} from "@coatcheck/proto";

import { freeText, identifier, knownEnum, mustBe, rulesOf } from "../validation/field-rules.js";
import { providerLogin } from "../validation/provider-rules.js";
import { TENANT_BYTES } from "../validation/session-rules.js";

const SENTENCE_BYTES = { bytesMax: 512 };

/** The rules of RevokeProviderSessions. */
export const LOGOUT_RULES = rulesOf<Request>(
  {
    tenantId: [identifier("tenant_id", (m) => m.tenantId, TENANT_BYTES)],
    logout: providerLogin<Request>("logout", (m) => m.logout),
    reason: [knownEnum("reason", (m) => m.reason, RevocationReason)],
    initiatingEntity: [knownEnum("initiating_entity", (m) => m.initiatingEntity, InitiatingEntity)],
    reasonAdmin: [freeText("reason_admin", (m) => m.reasonAdmin, SENTENCE_BYTES)],
    reasonUser: [freeText("reason_user", (m) => m.reasonUser, SENTENCE_BYTES)],
  },
  [mustBe("logout", "set", (m) => m.logout !== undefined)],
);
