import {
  type FindSessionsRequest,
  type GetStatsRequest,
  type ListAuditEventsRequest,
  type ListWatchersRequest,
  type ReapSessionsRequest,
  type ReencryptSessionsRequest,
  type RevokeAllSessionsRequest,
  SessionState,
  type SetIncidentModeRequest,
} from "@coatcheck/proto";

import { isMalformedRange, RANGE_FORMAT } from "../../session/codec/address-search.ts";
import { ceilMillis } from "../../session/codec/convert.ts";
import { MAX_STALENESS_MS } from "../../session/policy.ts";
import { STATISTICS_DAYS_MAX } from "../../store/statistics.ts";
import {
  duration,
  freeText,
  identifier,
  inRange,
  instant,
  knownEnum,
  mustBe,
  rulesOf,
  type RuleTable,
  sessionId,
} from "./field-rules.ts";
import { SUBJECT_BYTES_MAX } from "./owner-rules.ts";
import { adminCause } from "./revoke-rules.ts";
import { IP_ADDRESS_BOUNDS, NAME_BOUNDS } from "./session-rules.ts";

/** The confirmation phrase that RevokeAllSessions requires, to prevent accidental calls. */
const CONFIRM_REVOKE_ALL = "revoke all sessions";

/** The maximum page size of a search. Even with the largest sessions, a page stays below 4 MB. */
const FIND_PAGE_MAX = 256;

/** The maximum page size of ListAuditEvents. */
const AUDIT_PAGE_MAX = 500;

/** The maximum duration of incident mode, in ms. For more than 7 days, change the configuration. */
const INCIDENT_MS_MAX = 7 * 24 * 3_600_000;

export const GET_STATS_RULES = rulesOf<GetStatsRequest>({
  days: [inRange("days", (m) => m.days, { min: 0, max: STATISTICS_DAYS_MAX })],
  tenantId: [
    identifier("tenant_id", (m) => m.tenantId, NAME_BOUNDS),
    mustBe("tenant_id", "empty if days is 0", (m) => m.tenantId === "" || m.days > 0),
  ],
});

/** The rules of ReapSessions, whose request has no fields. */
export const REAP_RULES = rulesOf<ReapSessionsRequest>({});

/** The maximum page size of ListWatchers: entries of up to 1000 bytes in gRPC's default 4 MB. */
export const WATCHERS_PAGE_MAX = 4000;

export const LIST_WATCHERS_RULES = rulesOf<ListWatchersRequest>({
  pageSize: [inRange("page_size", (m) => m.pageSize, { min: 0, max: WATCHERS_PAGE_MAX })],
  // The handler validates the page token when it parses it.
  pageToken: [],
});

export const LIST_AUDIT_RULES = rulesOf<ListAuditEventsRequest>({
  tenantId: [identifier("tenant_id", (m) => m.tenantId, { bytesMax: 128 })],
  subject: [identifier("subject", (m) => m.subject, { bytesMax: 256 })],
  sessionId: [
    ifPresent(
      (m) => m.sessionId,
      sessionId("session_id", (m) => m.sessionId),
    ),
  ],
  since: [instant("since", (m) => m.since)],
  pageSize: [inRange("page_size", (m) => m.pageSize, { min: 0, max: AUDIT_PAGE_MAX })],
  // The handler validates the page token when it parses it.
  pageToken: [],
  excludeRoutine: [],
  excludeDenied: [],
  maxAge: [
    duration("max_age", (m) => m.maxAge),
    mustBe("max_age", "unset if since is set", (m) => {
      return m.maxAge === undefined || m.since === undefined;
    }),
  ],
});

export const FIND_RULES = rulesOf<FindSessionsRequest>({
  tenantId: [identifier("tenant_id", (m) => m.tenantId, NAME_BOUNDS)],
  subject: [identifier("subject", (m) => m.subject, { bytesMax: SUBJECT_BYTES_MAX })],
  clientId: [identifier("client_id", (m) => m.clientId, NAME_BOUNDS)],
  deviceId: [identifier("device_id", (m) => m.deviceId, NAME_BOUNDS)],
  ipAddress: [
    freeText("ip_address", (m) => m.ipAddress, IP_ADDRESS_BOUNDS),
    mustBe("ip_address", RANGE_FORMAT, (m) => !isMalformedRange(m.ipAddress)),
  ],
  // Both true and false are valid.
  matchMappedIpv4: [],
  origin: [identifier("origin", (m) => m.origin, NAME_BOUNDS)],
  state: [knownEnum("state", (m) => m.state, SessionState)],
  createdBefore: [instant("created_before", (m) => m.createdBefore)],
  pageSize: [inRange("page_size", (m) => m.pageSize, { min: 0, max: FIND_PAGE_MAX })],
  // The handler validates the page token when it parses it.
  pageToken: [],
});

export const REVOKE_ALL_RULES = rulesOf<RevokeAllSessionsRequest>({
  confirm: [
    mustBe("confirm", `"${CONFIRM_REVOKE_ALL}"`, ({ confirm }) => confirm === CONFIRM_REVOKE_ALL),
  ],
  ...adminCause<RevokeAllSessionsRequest>(),
});

/** The rules of SetIncidentMode. `maxStalenessMs` is the configured staleness bound. */
export function incidentRules(maxStalenessMs: number): RuleTable<SetIncidentModeRequest> {
  return rulesOf<SetIncidentModeRequest>(
    {
      lasts: [
        duration("lasts", (m) => m.lasts),
        mustBe("lasts", "set to a duration of at most 7 days", (m) => {
          return m.lasts !== undefined && ceilMillis(m.lasts) <= INCIDENT_MS_MAX;
        }),
      ],
      maxStaleness: [
        duration("max_staleness", (m) => m.maxStaleness),
        mustBe(
          "max_staleness",
          `unset or from ${MAX_STALENESS_MS.min} to ${maxStalenessMs} ms`,
          ({ maxStaleness }) => {
            const millis = maxStaleness === undefined ? maxStalenessMs : ceilMillis(maxStaleness);
            return (
              millis <= maxStalenessMs && millis >= Math.min(MAX_STALENESS_MS.min, maxStalenessMs)
            );
          },
        ),
      ],
      // Both true and false are valid.
      stopCaching: [],
      stopCreating: [],
    },
    [
      mustBe("lasts", "zero unless max_staleness, stop_caching or stop_creating is set", (m) => {
        const isTightening = m.maxStaleness !== undefined || m.stopCaching || m.stopCreating;
        return isTightening || m.lasts === undefined || ceilMillis(m.lasts) === 0;
      }),
    ],
  );
}

function ifPresent<Message>(
  read: (message: Message) => string,
  rule: RuleTable<Message>[number],
): RuleTable<Message>[number] {
  return { ...rule, isSatisfied: (message) => read(message) === "" || rule.isSatisfied(message) };
}

export const REENCRYPT_RULES = rulesOf<ReencryptSessionsRequest>({
  keyId: [identifier("key_id", (m) => m.keyId, { bytesMax: 64 })],
  // The handler validates the page token when it parses it.
  pageToken: [],
});
