import type {
  ListExpiriesRequest,
  Revision,
  SyncRevocationsRequest,
  WatchRevocationsRequest,
} from "@coatcheck/proto";

import { PARTITION_COUNT } from "../../session/partition.ts";
import {
  entryDetail,
  type FieldRule,
  identifier,
  itemCount,
  mustBe,
  rulesOf,
  utf8Bytes,
  withDetail,
} from "./field-rules.ts";

/** The fields that WatchRevocations and SyncRevocations share. */
export type PositionedRequest = Omit<WatchRevocationsRequest, "sparseProgress">;

const SAFE_INTEGERS = 2n ** 53n;
/** The maximum number of tenants in one client's filter. Every event is checked against it. */
export const TENANTS_MAX = 64;

// No client can serve this many validations in the second or so between two Syncs.
const STALE_ACCEPTS_END = 2n ** 32n;

const EXPIRY_CURSOR = /^(?:[\da-f]{8}-[\da-f]{8}(?:-[\da-z]{1,11}){3})?$/;

export const TENANT_RULES: readonly FieldRule<Pick<PositionedRequest, "tenantIds">>[] = [
  itemCount("tenant_ids", (m) => m.tenantIds, TENANTS_MAX),
  withDetail(
    mustBe("tenant_ids", "a list of tenant ids of 1 to 128 bytes each", (m) =>
      m.tenantIds.every((id) => id !== "" && utf8Bytes(id) <= 128),
    ),
    (m) => entryDetail(m.tenantIds, 128),
  ),
];

/** Returns the rules for a list with at most one revision per partition. */
function revisionRules<Message>(
  field: string,
  read: (message: Message) => readonly Revision[],
): readonly FieldRule<Message>[] {
  return [
    itemCount(field, read, PARTITION_COUNT),
    mustBe(`${field}.partition`, `below ${PARTITION_COUNT}`, (m) =>
      read(m).every(({ partition }) => partition < PARTITION_COUNT),
    ),
    mustBe(
      `${field}.partition`,
      "different in each entry",
      (m) => new Set(read(m).map(({ partition }) => partition)).size === read(m).length,
    ),
    mustBe(`${field}.generation`, "below 2^53", (m) =>
      read(m).every(({ generation }) => generation < SAFE_INTEGERS),
    ),
    mustBe(`${field}.sequence`, "below 2^53", (m) =>
      read(m).every(({ sequence }) => sequence < SAFE_INTEGERS),
    ),
  ];
}

/** The shared rules of watch and Sync requests that do not depend on server state. */
export const SUBSCRIPTION_RULES = rulesOf<PositionedRequest>({
  position: revisionRules("position", (m) => m.position),
  tenantIds: TENANT_RULES,
  deploymentId: [identifier("deployment_id", (m) => m.deploymentId, { bytesMax: 128 })],
  clientName: [identifier("client_name", (m) => m.clientName, { bytesMax: 128 })],
  instanceId: [identifier("instance_id", (m) => m.instanceId, { bytesMax: 128 })],
  sdkVersion: [identifier("sdk_version", (m) => m.sdkVersion, { bytesMax: 64 })],
});

/** The rules of the fields that only SyncRevocations has. */
export const SYNC_RULES = rulesOf<Omit<SyncRevocationsRequest, keyof PositionedRequest>>({
  // Both true and false are valid.
  staleAllowed: [],
  mayWait: [],
  signedSessionKeysId: [
    identifier("signed_session_keys_id", (m) => m.signedSessionKeysId ?? "", { bytesMax: 64 }),
  ],
  lookBack: { floors: revisionRules("look_back.floors", (m) => m.lookBack?.floors ?? []) },
  // This count is only shown to operators, so any caller that may Sync is trusted to report it.
  staleAccepts: [
    mustBe("stale_accepts", "below 2^32", ({ staleAccepts }) => staleAccepts < STALE_ACCEPTS_END),
  ],
});

export const EXPIRY_RULES = rulesOf<ListExpiriesRequest>({
  cursors: [
    itemCount("cursors", (m) => m.cursors, PARTITION_COUNT),
    mustBe("cursors", "a list of cursors from earlier responses", (m) =>
      m.cursors.every((cursor) => EXPIRY_CURSOR.test(cursor)),
    ),
  ],
  tenantIds: TENANT_RULES,
});
