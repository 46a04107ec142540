import type {
  CreateSessionRequest,
  Move,
  MoveRefusal,
  RegisterMigrationRequest,
  RegisterMigrationResponse,
} from "@coatcheck/proto";

import { keyDigest } from "../../session/partition.ts";
import type { Revision } from "../../session/revision.ts";
import { markedValue } from "../../store/codec/values-digest.ts";
import { tenantsToWatch } from "../auth/authorization.ts";
import { inEveryPartition } from "../common/every-partition.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import type { SessionContext } from "../session/session-context.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { REGISTER_MIGRATION_RULES } from "../validation/migration-rules.ts";

/*
 * Applies revocations and subject updates to the sessions that are still in an old store (P-172).
 *
 * The authority does not know those sessions, and they have no creation time. So while a tenant is
 * registered, the store marks each such call, and a session cannot move if a mark covers it.
 */

/** How long a registration lasts. It must outlast an application's downtime, or marks are lost. */
const REGISTRATION_MS = 30 * 86_400_000;

export async function registerMigration(
  { store }: SessionContext,
  request: RegisterMigrationRequest,
  { caller }: AdmittedCall,
): Promise<RegisterMigrationResponse> {
  enforceRules(REGISTER_MIGRATION_RULES, request);
  const tenantIds = tenantsToWatch(caller, request.tenantIds);
  await inEveryPartition("register a migration", (partition) =>
    store.registerMigration({ partition, tenantIds, keepMs: REGISTRATION_MS }),
  );
  return {};
}

interface MoveCheck {
  readonly refusal: MoveRefusal | undefined;
  /** The revision up to which the check holds. */
  readonly head: Revision;
}

/** Checks whether a session may move into a partition. */
export async function checkMove(
  { store, keyring }: SessionContext,
  session: CreateSessionRequest,
  { partition, marksDigest: seenDigest }: Move & { readonly partition: number },
): Promise<MoveCheck> {
  const { tenantId, clientId, subject } = session;
  const marks = await store.readMoveMarks({ partition, tenantId, clientId, subject });
  const { revocations, update } = marks;
  // A mark may have been written before encryption was turned on, or with an earlier key.
  const keys = [undefined, ...keyring.keys.values()];
  const hasValues = Object.entries(update?.values ?? {}).every(([name, digest]) =>
    keys.some((key) => markedValue(session, name, key) === digest),
  );
  // Only the marks of subjects overflow.
  const overflow = subject === "" ? undefined : marks.overflow;
  const overLimit = overflow !== undefined;
  const marksDigest = keyDigest(JSON.stringify([revocations, update?.revision, overflow])).slice(
    0,
    8,
  );
  const isCovered = revocations.length > 0 || !hasValues || overLimit;
  const isRefused = isCovered && marksDigest !== seenDigest;
  return { head: marks.head, refusal: isRefused ? { marksDigest, overLimit } : undefined };
}
