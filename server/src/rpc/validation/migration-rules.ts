import {
  CreateSessionRequest,
  type ExchangeSessionRequest,
  type ForeignSession,
  type ImportSessionsRequest,
  type RegisterMigrationRequest,
  type RevokeImportedSessionRequest,
} from "@coatcheck/proto";

import {
  identifier,
  instant,
  itemCount,
  mustBe,
  requestId,
  rulesOf,
  type RuleTable,
} from "./field-rules.ts";
import { TENANT_ID_BOUNDS } from "./session-rules.ts";
import { TENANT_RULES } from "./watch-rules.ts";

/** The maximum batch size. A batch's scripts are queued in Redis together and delay other calls. */
const IMPORT_ITEMS_MAX = 64;

/** The size of a session id from the old store. Fewer than 16 hex digits could be guessed. */
const FOREIGN_ID_BYTES = { bytesMin: 16, bytesMax: 512 };

export const IMPORT_RULES = rulesOf<ImportSessionsRequest>({
  tenantId: [identifier("tenant_id", (m) => m.tenantId, TENANT_ID_BOUNDS)],
  items: [itemCount("items", (m) => m.items, IMPORT_ITEMS_MAX)],
  // Both true and false are valid.
  dryRun: [],
});

/** The rules of each ImportSessions item. Its session must also pass the CreateSession rules. */
export const IMPORT_ITEM_RULES: RuleTable<ForeignSession> = [
  identifier("foreign_id", (m) => m.foreignId, FOREIGN_ID_BYTES),
  mustBe(
    "session",
    "set, with its tenant_id, request_id and retry_secret left empty",
    ({ session }) =>
      session?.tenantId === "" && session.requestId === "" && session.retrySecret.length === 0,
  ),
  mustBe(
    "session",
    "free of the foreign_id in every field, because that id is a secret",
    ({ session, foreignId }) =>
      session === undefined ||
      !Buffer.from(CreateSessionRequest.encode(session).finish()).includes(foreignId),
  ),
  mustBe(
    "session.label",
    "empty, because LookupSessions finds an imported session by its foreign_id",
    ({ session }) => (session?.label ?? "") === "",
  ),
  mustBe("session.login_marker", "empty", ({ session }) => (session?.loginMarker ?? "") === ""),
  mustBe("session.login_start", "unset", ({ session }) => session?.loginStart === undefined),
  mustBe("session.predecessor", "unset", ({ session }) => session?.predecessor === undefined),
  instant("session.lifetime.not_after", (m) => m.session?.lifetime?.notAfter),
  instant("idle_expires_at", (m) => m.idleExpiresAt),
  mustBe(
    "idle_expires_at",
    "unset unless session.lifetime.idle_timeout is set",
    (m) => m.idleExpiresAt === undefined || m.session?.lifetime?.idleTimeout !== undefined,
  ),
];

export const EXCHANGE_RULES = rulesOf<ExchangeSessionRequest>({
  tenantId: [identifier("tenant_id", (m) => m.tenantId, TENANT_ID_BOUNDS)],
  // The id comes from a cookie and is only hashed. An invalid id is simply not found.
  foreignId: [],
  requestId: [requestId((m) => m.requestId)],
  // Both true and false are valid.
  harmlessIfLate: [],
});

export const REVOKE_IMPORTED_RULES = rulesOf<RevokeImportedSessionRequest>({
  tenantId: [identifier("tenant_id", (m) => m.tenantId, TENANT_ID_BOUNDS)],
  // The id is only hashed, as in ExchangeSession.
  foreignId: [],
});

export const REGISTER_MIGRATION_RULES = rulesOf<RegisterMigrationRequest>({
  tenantIds: TENANT_RULES,
});
