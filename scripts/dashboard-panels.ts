// The panels of the dashboard, four in a row. `dashboard.ts` makes Grafana's JSON of them.

/** A chart over time. */
export interface Panel {
  readonly title: string;
  readonly description: string;
  /** The unit, by Grafana's name for it. */
  readonly unit: "ops" | "s" | "percentunit" | "bytes" | "short" | "d";
  /** PromQL by the legend of its lines, in which `{{label}}` stands for the label's value. */
  readonly queries: Readonly<Record<string, string>>;
}

/** Selects a metric of the chosen deployment, or of the chosen services. */
function of(metric: string, ...matchers: readonly string[]): string {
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

/** The panels by the title of their row. */
export const ROWS: Readonly<Record<string, readonly Panel[]>> = {
  Services: [
    {
      title: "Validations in SDKs",
      description: "A hit is answered from memory. Stale answers are outside the bound.",
      unit: "ops",
      queries: { "{{answer}}": rate(of("coatcheck_client_validations_total"), "answer") },
    },
    {
      title: "Clients",
      description:
        "In jeopardy every validation asks the authority. A client that never validates stays cold.",
      unit: "short",
      queries: { "{{state}}": `sum by (state) (${of("coatcheck_client_state")})` },
    },
    {
      title: "Oldest lease",
      description:
        "Above the bound, a cache no longer answers. Processes with a client that has no lease at all are left out.",
      unit: "s",
      queries: {
        lease: `max(${of("coatcheck_client_lease_age_seconds")} < +Inf)`,
        bound: `max(${of("coatcheck_client_staleness_bound_seconds")})`,
      },
    },
    {
      title: "Resets and stale answers",
      description:
        "Partitions that clients had to drop, and stale answers as they are reported later.",
      unit: "ops",
      queries: {
        "{{reason}}": rate(of("coatcheck_resets_total"), "reason"),
        stale: rate(of("coatcheck_stale_accepts_total")),
      },
    },
  ],
  Revocations: [
    {
      title: "Feed age",
      description: "Time since the oldest partition was read. Above 1 s a replica is not ready.",
      unit: "s",
      queries: { "{{instance}}": `max by (instance) (${of("coatcheck_feed_age_seconds")})` },
    },
    {
      title: "Log window",
      description:
        "The time that a client may be away without a reset, at the present rate of events.",
      unit: "s",
      queries: {
        "shortest partition": `min(${of("coatcheck_log_window_events")} / (rate(${of("coatcheck_log_head_sequence")}[$__rate_interval]) > 0))`,
      },
    },
    {
      title: "Watchers",
      description: "Open streams of revocations.",
      unit: "short",
      queries: { "{{state}}": `sum by (state) (${of("coatcheck_watchers")})` },
    },
    {
      title: "Waits for propagation",
      description: "Revocations that asked for REPLICATED or EVERYWHERE.",
      unit: "ops",
      queries: { "{{result}}": rate(of("coatcheck_propagation_waits_total"), "result") },
    },
  ],
  Calls: [
    {
      title: "Calls by status",
      description: "All methods. An invalid token is an OK call.",
      unit: "ops",
      queries: {
        "{{rpc_response_status_code}}": rate(
          of("rpc_server_call_duration_count"),
          "rpc_response_status_code",
        ),
      },
    },
    {
      title: "Time of a validation",
      description: "Single calls and batches, inside the authority.",
      unit: "s",
      queries: quantiles(
        of("rpc_server_call_duration_bucket", 'rpc_method=~".*ValidateSessions?"'),
      ),
    },
    {
      title: "Outcomes",
      description: "Answers of the authority about tokens.",
      unit: "ops",
      queries: { "{{outcome}}": rate(of("coatcheck_validations_total"), "outcome") },
    },
    {
      title: "Failures",
      description: "Failed calls by reason. Empty until the first one.",
      unit: "ops",
      queries: { "{{reason}}": rate(of("coatcheck_call_failures_total"), "reason") },
    },
  ],
  Sessions: [
    {
      title: "Sessions in the store",
      description: "Ended sessions are kept until they are reaped.",
      unit: "short",
      queries: {
        active: `sum(max by (partition) (${of("coatcheck_sessions_active")}))`,
        kept: `sum(max by (partition) (${of("coatcheck_sessions_kept")}))`,
      },
    },
    {
      title: "Created and expired",
      description: "Logins, and sessions that reached a deadline.",
      unit: "ops",
      queries: {
        created: rate(of("coatcheck_sessions_created_total")),
        expired: `sum(max by (partition) (rate(${of("coatcheck_sessions_expired_total")}[$__rate_interval])))`,
      },
    },
    {
      title: "Ended by calls",
      description: "A token-reuse may be a stolen token.",
      unit: "ops",
      queries: { "{{reason}}": rate(of("coatcheck_sessions_ended_total"), "reason") },
    },
    {
      title: "Reaper lag",
      description: "Time for which a session that is due has waited.",
      unit: "s",
      queries: { "slowest partition": `max(${of("coatcheck_reaper_lag_seconds")})` },
    },
  ],
  Redis: [
    {
      title: "Replicas that reach Redis",
      description: "Replicas of the authority.",
      unit: "short",
      queries: {
        connected: `sum(${of("coatcheck_store_connected")})`,
        ready: `sum(${of("coatcheck_ready")})`,
      },
    },
    {
      title: "Time of a script",
      description: "From sending to the answer, as the replicas see it.",
      unit: "s",
      queries: quantiles(of("coatcheck_script_duration_seconds_bucket")),
    },
    {
      title: "Scripts",
      description: "Of an unknown one no answer came.",
      unit: "ops",
      queries: { "{{result}}": rate(of("coatcheck_script_duration_seconds_count"), "result") },
    },
    {
      title: "Memory of Redis",
      description: "The largest node. A maxmemory of 0 is no limit.",
      unit: "bytes",
      queries: {
        used: `max(${of("coatcheck_store_memory_used_bytes")})`,
        maxmemory: `max(${of("coatcheck_store_memory_limit_bytes")})`,
      },
    },
  ],
  Replicas: [
    {
      title: "Load",
      description: "The busiest replica. From 50 % of any source calls are shed.",
      unit: "percentunit",
      queries: { "{{source}}": `max by (source) (${of("coatcheck_load_ratio")})` },
    },
    {
      title: "Processor",
      description: "Of one core, which is about all that a replica can use.",
      unit: "percentunit",
      queries: { "{{instance}}": rate(of("coatcheck_process_cpu_seconds_total"), "instance") },
    },
    {
      title: "Memory of a replica",
      description: "The largest replica.",
      unit: "bytes",
      queries: { "{{kind}}": `max by (kind) (${of("coatcheck_process_memory_bytes")})` },
    },
    {
      title: "Certificates expire in",
      description: "Empty without TLS.",
      unit: "d",
      queries: {
        "{{certificate}}": `(min by (certificate) (${of("coatcheck_certificate_expiry_timestamp_seconds")}) - time()) / 86400`,
      },
    },
  ],
};
