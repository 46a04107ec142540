type FixedLimit = readonly [description: string, value: number, unit?: "bytes" | "ms"];

const DAY_MS = 86_400_000;

/**
 * The fixed limits that users can encounter, by the file in server/src that declares them.
 * They are rendered into docs/reference/limits.md, and test/constants.test.ts checks the values.
 */
export const FIXED_LIMITS: Readonly<Record<string, readonly FixedLimit[]>> = {
  "rpc/rules/owner-rules.ts": [
    ["Tenant id", 128, "bytes"],
    ["Subject", 256, "bytes"],
  ],
  "rpc/rules/session-rules.ts": [
    ["Attributes of a session", 64],
    ["Attribute keys and values of a session, in total", 8192, "bytes"],
    ["Attribute key", 128, "bytes"],
    ["Items in `BatchValidateSessions`", 256],
    ["Items in `TouchSessions`", 1000],
    ["Page size of `ListSessions`", 500],
  ],
  "rpc/session/list-sessions.ts": [
    ["Session data in a page of `ListSessions`", 3_500_000, "bytes"],
  ],
  "rpc/rules/termination-rules.ts": [["Sessions in `BatchRevokeSessions`", 256]],
  "rpc/rules/migration-rules.ts": [["Sessions in `ImportSessions`", 64]],
  "cli/import/record-reader.ts": [["Source record of `coatcheck import`", 4_194_304, "bytes"]],
  "cli/import/unreadable.ts": [["Nesting of a source value of `coatcheck import`", 256]],
  "cli/import/java-stream.ts": [["Java values in a source field of `coatcheck import`", 1_000_000]],
  "rpc/rules/refusal-rules.ts": [
    ["Sessions in `ReportRefusals`", 64],
    ["Refusals reported for one session", 1_000_000],
  ],
  "rpc/rules/revocation-rules.ts": [["Tenants in a watch or Sync request", 64]],
  "rpc/rules/admin-rules.ts": [
    ["Page size of `FindSessions`", 256],
    ["Page size of `ListAuditEvents`", 500],
    ["Page size of `ListWatchers`", 4000],
    ["Duration of incident mode", 7 * DAY_MS, "ms"],
  ],
  "watch/tail/watch-options.ts": [
    ["Events in a watch message", 256],
    ["Events in a Sync response", 1000],
  ],
  "rpc/calls/revocation-waits.ts": [
    ["Wait for Redis replicas if the call has no deadline", 10_000, "ms"],
  ],
  "rpc/session/session-environment.ts": [
    ["Attempts at a change that conflicts with concurrent changes", 10],
  ],
  "rpc/migration/import-sessions.ts": [
    ["Remaining lifetime assumed for a session in the source store", 400 * DAY_MS, "ms"],
  ],
  "rpc/migration/revoke-imported-session.ts": [
    ["Retention of a logout that precedes its session's import", 3_600_000, "ms"],
  ],
  "session/rules/rotation.ts": [["Retired tokens remembered per session", 4]],
  "store/memory/partition/cutoff-table.ts": [["Concurrent per-client cutoffs of a tenant", 1000]],
  "authority/fixed-limits.ts": [
    ["Response size", 8_388_608, "bytes"],
    ["Connection age, ± 10 %", 1_800_000, "ms"],
    ["Grace period for calls on an aged connection", 30_000, "ms"],
    ["Idle time of a connection", 900_000, "ms"],
    ["Keepalive interval", 30_000, "ms"],
    ["Keepalive timeout", 10_000, "ms"],
    ["Age of a watch stream", 3_600_000, "ms"],
    ["Duration of a graceful shutdown", 25_000, "ms"],
    ["Window in which watchers reconnect during a shutdown", 5000, "ms"],
    ["Revocations waiting for confirmation", 1000],
    ["Time since a ready instance last read each partition", 1000, "ms"],
    ["Audit file flush at shutdown", 1000, "ms"],
    ["Telemetry flush at shutdown", 2000, "ms"],
  ],
  "configuration/read-file.ts": [["Configuration file", 4_194_304, "bytes"]],
  "configuration/parse-yaml.ts": [
    ["YAML tokens in a configuration file", 1_500_000],
    ["YAML entries in a configuration file", 350_000],
    ["YAML entries in one list or map", 20_000],
    ["YAML nesting depth", 32],
    ["Characters of one YAML value", 16_384],
  ],
  "configuration/yaml-tree.ts": [["YAML values with aliases expanded", 500_000]],
  "configuration/schema.ts": [
    ["Configured callers", 256],
    ["Tenants listed for a caller", 64],
    ["Service keys of all callers", 256],
    ["Configured policies", 1000],
    ["Configured tenants", 10_000],
    ["Denied attribute names", 200],
  ],
  "configuration/encryption.ts": [
    ["Encryption keys", 16],
    ["Encryption key file", 1024, "bytes"],
  ],
  "configuration/redis-credentials.ts": [["Redis password file", 1024, "bytes"]],
  "transport/certificate-files.ts": [["PEM file", 1_048_576, "bytes"]],
  "edge/http-api.ts": [["Body of a validation at the edge", 16_384, "bytes"]],
  "base/http-body.ts": [["Any HTTP request body", 1_048_576, "bytes"]],
  "edge/listeners.ts": [["Connections to the edge", 10_000]],
  "edge/settings.ts": [["Key or secret file of the edge", 4096, "bytes"]],
  "telemetry/metrics-server.ts": [["Connections to the metrics endpoint", 16]],
  "rpc/probes/health.ts": [["Health watch streams", 10_000]],
  "cli/operator/probe.ts": [["Instances of `coatcheck probe`", 32]],
  "store/archive.ts": [["Retention of ended sessions that await archiving", 7 * DAY_MS, "ms"]],
  "store/statistics.ts": [
    ["Days of statistics", 31],
    ["Tenants with their own statistics, per partition and day", 1000],
  ],
};
