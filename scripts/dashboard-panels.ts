// The panels of the dashboard, four per row. `dashboard.ts` converts them to Grafana's JSON.

/** A chart over time. */
export interface Panel {
  readonly title: string;
  readonly description: string;
  /** The Grafana unit id. */
  readonly unit: "ops" | "s" | "percentunit" | "bytes" | "short" | "d";
  /**
   * PromQL queries, keyed by their legend. In a legend, `{{label}}` stands for the label's value.
   */
  readonly queries: Readonly<Record<string, string>>;
}

/** Selects a metric of the chosen deployment, or of the chosen services. */
function series(metric: string, ...matchers: readonly string[]): string {
  const job = metric.startsWith("coatcheck_client_") ? 'job=~"$service"' : 'job="$job"';
  return `${metric}{${[job, ...matchers].join(", ")}}`;
}

function rate(selector: string, by?: string): string {
  return `sum${by === undefined ? "" : ` by (${by}) `}(rate(${selector}[$__rate_interval]))`;
}

function quantiles(buckets: string): Panel["queries"] {
  return {
    p50: `histogram_quantile(0.5, ${rate(buckets, "le")})`,
    p99: `histogram_quantile(0.99, ${rate(buckets, "le")})`,
  };
}

/** The share of a counter's increase that has this result. */
function share(metric: string, result: string): string {
  return `${rate(series(metric, `result="${result}"`))} / ${rate(series(metric))}`;
}

/** The panels by the title of their row. */
export const ROWS: Readonly<Record<string, readonly Panel[]>> = {
  Services: [
    {
      title: "SDK validations",
      description:
        "Validations per second in your services. A hit comes from the cache, and a miss goes to the authority. A stale result was accepted beyond the staleness bound during an outage.",
      unit: "ops",
      queries: { "{{answer}}": rate(series("coatcheck_client_validations_total"), "answer") },
    },
    {
      title: "SDK clients by state",
      description:
        "A fresh client uses its cache. A client in jeopardy has no valid lease and sends every validation to the authority. A client that never validates stays cold.",
      unit: "short",
      queries: { "{{state}}": `sum by (state) (${series("coatcheck_client_state")})` },
    },
    {
      title: "Oldest cache lease",
      description:
        "A client stops using its cache when its lease is older than the staleness bound. Processes with a client that has no lease are excluded.",
      unit: "s",
      queries: {
        lease: `max(${series("coatcheck_client_lease_age_seconds")} < +Inf)`,
        bound: `max(${series("coatcheck_client_staleness_bound_seconds")})`,
      },
    },
    {
      title: "Cache resets and stale results",
      description:
        "A reset makes a client revalidate its cached sessions of one partition. Stale results appear once the client has reconnected and reported them.",
      unit: "ops",
      queries: {
        "{{reason}}": rate(series("coatcheck_resets_total"), "reason"),
        stale: rate(series("coatcheck_stale_accepts_total")),
      },
    },
  ],
  "Signed sessions": [
    {
      title: "Share of signed sessions used",
      description:
        "Of the signed sessions that reached a service or an edge without a cache entry, the share that saved a call to the authority. The panel is empty while none arrives.",
      unit: "percentunit",
      queries: { used: share("coatcheck_client_signed_sessions_total", "used") },
    },
    {
      title: "Signed sessions ignored, by cause",
      description:
        "Signed sessions that a service or an edge could not use. Each can cost a call to the authority. The runbook explains the causes.",
      unit: "ops",
      queries: {
        "{{result}}": rate(
          series("coatcheck_client_signed_sessions_total", 'result!="used"'),
          "result",
        ),
      },
    },
    {
      title: "Share of header tokens signed",
      description:
        "Of the header tokens that the authority issued, the share that came with a signed session. The panel is empty unless delegation.signed_sessions is on.",
      unit: "percentunit",
      queries: { signed: share("coatcheck_signed_sessions_total", "signed") },
    },
    {
      title: "Header tokens not signed, by cause",
      description:
        "Header tokens that came without a signed session, so each receiving process validates them with a call. The cause too-long means that the session does not fit into the header.",
      unit: "ops",
      queries: {
        "{{result}}": rate(series("coatcheck_signed_sessions_total", 'result!="signed"'), "result"),
      },
    },
  ],
  Revocations: [
    {
      title: "Time since the log was read",
      description:
        "Time since each instance last read the revocation log, for its slowest partition. Above 1 s, the instance is not ready.",
      unit: "s",
      queries: { "{{instance}}": `max by (instance) (${series("coatcheck_feed_age_seconds")})` },
    },
    {
      title: "Revocation log retention",
      description:
        "How long a client can be disconnected without losing its cache, at the current rate of events.",
      unit: "s",
      queries: {
        "shortest partition": `min(${series("coatcheck_log_window_events")} / (rate(${series("coatcheck_log_head_sequence")}[$__rate_interval]) > 0))`,
      },
    },
    {
      title: "Watch streams",
      description: "Open streams on which SDK clients receive revocations.",
      unit: "short",
      queries: { "{{state}}": `sum by (state) (${series("coatcheck_watchers")})` },
    },
    {
      title: "Revocation propagation",
      description:
        "Revocations that waited for the level REPLICATED or EVERYWHERE. Short means that the call returned before reaching that level.",
      unit: "ops",
      queries: { "{{result}}": rate(series("coatcheck_propagation_waits_total"), "result") },
    },
  ],
  Calls: [
    {
      title: "Calls by gRPC status",
      description:
        "Calls per second, over all methods. Validating an invalid token has the status OK.",
      unit: "ops",
      queries: {
        "{{rpc_response_status_code}}": rate(
          series("rpc_server_call_duration_count"),
          "rpc_response_status_code",
        ),
      },
    },
    {
      title: "Validation latency",
      description: "Time that the authority spends on a single or batch validation call.",
      unit: "s",
      queries: quantiles(
        series("rpc_server_call_duration_bucket", 'rpc_method=~".*ValidateSessions?"'),
      ),
    },
    {
      title: "Validation outcomes",
      description: "Results of the validations that reached the authority.",
      unit: "ops",
      queries: { "{{outcome}}": rate(series("coatcheck_validations_total"), "outcome") },
    },
    {
      title: "Failed calls",
      description: "Failed calls by reason. The panel is empty until the first failure.",
      unit: "ops",
      queries: { "{{reason}}": rate(series("coatcheck_call_failures_total"), "reason") },
    },
  ],
  Sessions: [
    {
      title: "Sessions in the store",
      description:
        "Active sessions, and all stored records, which include ended sessions that the reaper has not deleted yet.",
      unit: "short",
      queries: {
        active: `sum(max by (partition) (${series("coatcheck_sessions_active")}))`,
        stored: `sum(max by (partition) (${series("coatcheck_sessions_kept")}))`,
      },
    },
    {
      title: "Sessions created and expired",
      description: "New sessions, and sessions that reached their idle or absolute timeout.",
      unit: "ops",
      queries: {
        created: rate(series("coatcheck_sessions_created_total")),
        expired: `sum(max by (partition) (rate(${series("coatcheck_sessions_expired_total")}[$__rate_interval])))`,
      },
    },
    {
      title: "Revoked sessions by reason",
      description:
        "Sessions that were ended by a call. The reason token-reuse can indicate a stolen token.",
      unit: "ops",
      queries: { "{{reason}}": rate(series("coatcheck_sessions_ended_total"), "reason") },
    },
    {
      title: "Reaper lag",
      description:
        "How long the most overdue session has waited for the background task that cleans up expired sessions.",
      unit: "s",
      queries: { "slowest partition": `max(${series("coatcheck_reaper_lag_seconds")})` },
    },
  ],
  Redis: [
    {
      title: "Instances connected to Redis",
      description: "Authority instances that are connected to Redis, and those that report ready.",
      unit: "short",
      queries: {
        connected: `sum(${series("coatcheck_store_connected")})`,
        ready: `sum(${series("coatcheck_ready")})`,
      },
    },
    {
      title: "Redis script latency",
      description:
        "Time from sending a Lua script to Redis until its reply, measured by the authority instances.",
      unit: "s",
      queries: quantiles(series("coatcheck_script_duration_seconds_bucket")),
    },
    {
      title: "Redis scripts by result",
      description:
        "Refused means that Redis applied nothing. Unknown means that the script may have been applied, for example after a timeout.",
      unit: "ops",
      queries: { "{{result}}": rate(series("coatcheck_script_duration_seconds_count"), "result") },
    },
    {
      title: "Redis memory",
      description:
        "Memory use and maxmemory of the largest Redis node. A maxmemory of 0 means no limit.",
      unit: "bytes",
      queries: {
        used: `max(${series("coatcheck_store_memory_used_bytes")})`,
        maxmemory: `max(${series("coatcheck_store_memory_limit_bytes")})`,
      },
    },
  ],
  "Authority instances": [
    {
      title: "Load",
      description:
        "Load of the busiest instance, as a share of each limit. An instance starts to shed calls when any source reaches 50 %.",
      unit: "percentunit",
      queries: { "{{source}}": `max by (source) (${series("coatcheck_load_ratio")})` },
    },
    {
      title: "Throttled clients",
      description:
        "Connections and item streams whose calls are held back because an instance is at its capacity.",
      unit: "short",
      queries: { "{{instance}}": `max by (instance) (${series("coatcheck_throttled_clients")})` },
    },
    {
      title: "CPU usage",
      description:
        "CPU usage of each instance as a share of one core. An instance can use about one core.",
      unit: "percentunit",
      queries: { "{{instance}}": rate(series("coatcheck_process_cpu_seconds_total"), "instance") },
    },
    {
      title: "Instance memory",
      description: "Memory use of the authority instance that uses the most.",
      unit: "bytes",
      queries: { "{{kind}}": `max by (kind) (${series("coatcheck_process_memory_bytes")})` },
    },
    {
      title: "Time until certificates expire",
      description:
        "Time left for the server and client CA certificates. The panel is empty without TLS.",
      unit: "d",
      queries: {
        "{{certificate}}": `(min by (certificate) (${series("coatcheck_certificate_expiry_timestamp_seconds")}) - time()) / 86400`,
      },
    },
  ],
};
