/** The usage and description of each top-level command, so that the help need not load any. */
export const SUMMARIES: Readonly<Record<string, string>> = {
  "init [options] [directory]":
    "write a working setup with callers, secrets, trial certificates and Redis settings; overwrites nothing",
  serve: "run an authority instance, configured by environment variables",
  "edge [options] <file>":
    "run the edge, which checks sessions for a reverse proxy such as nginx, Caddy or Envoy",
  sessions: "list, search, revoke and re-encrypt sessions",
  subjects: "export or erase the data that is stored about a subject (user)",
  "import [options] <tenant>":
    "import sessions from another session store's Redis; no session is imported twice",
  "watch [options]": "print revocations and session changes as they happen, until interrupted",
  "stats [options]":
    "show the counters of one authority instance, or daily session statistics with --days or --tenant",
  "reap [options]":
    "record expiries and delete old session records now; authority instances also do this automatically",
  watchers:
    "list the clients that read the revocation log from one authority instance, and their lag",
  incident:
    "show whether incident mode is on; its subcommands restrict caching or logins, or revoke all sessions",
  "audit [options]": "show the audit trail of changes and denied calls, newest first",
  "doctor [options]":
    "check the Redis at COATCHECK_REDIS_URL for settings that could lose sessions or revocations",
  "restore [options]":
    "after restoring Redis from a backup, and before starting any authority, apply the revocation journals or revoke all sessions",
  "probe [options]":
    "measure how long SDK caches keep accepting a revoked session, and fail if that exceeds the staleness bound",
  "console [options]":
    "serve a web console on loopback to find users, revoke sessions and inspect the deployment",
  "load-test [options] <workload> [ghz-flags...]":
    "load the authority with ghz, check its counters, and revoke the test sessions; needs the roles issuer, validator, revoker and auditor for all tenants",
  config: "work with the authority's configuration file",
  archive: "work with the archive of ended sessions",
};
