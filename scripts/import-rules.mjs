/*
 * The imports that are allowed between the directories of `server/src` and of `client/src`. ESLint
 * enforces this table, and test/repo/layout.test.ts checks that it is complete and has no cycle.
 *
 * A key is a directory without its subdirectories, and "." is `src` itself. The value lists the
 * directories that it may import from, all of which must appear earlier in the table.
 */

const TABLE = {
  server: {
    base: "",
    session: "base",
    "session/rules": "session",
    "store/commands": "session session/rules",
    "telemetry/tracing": "",
    store: "base session store/commands telemetry/tracing",
    "session/codec": "session session/rules store/commands telemetry/tracing store",
    "store/memory/audit": "base store/commands store",
    "store/memory/partition": "base session session/rules store/commands store store/memory/audit",
    "store/memory": "base session session/rules store/commands store store/memory/partition",
    "store/redis/scripts": "session store/commands",
    "store/redis/failover/state": "base session store store/redis/scripts",
    "store/redis/connection": `base session session/rules store/commands telemetry/tracing store
      store/redis/scripts store/redis/failover/state`,
    "store/redis/history": "base session store store/redis/connection",
    "store/redis/journal": "base session store store/redis/failover/state",
    "store/redis/votes":
      "base session store/redis/scripts store/redis/connection store/redis/journal",
    "store/redis/doctor": `base session store store/redis/scripts store/redis/connection
      store/redis/history store/redis/votes`,
    "store/redis/failover": `base session store/commands store store/redis/scripts
      store/redis/failover/state store/redis/connection store/redis/journal`,
    "store/redis": `base session session/rules store/commands telemetry/tracing store
      store/redis/scripts store/redis/failover/state store/redis/connection store/redis/doctor
      store/redis/journal store/redis/failover store/redis/history store/redis/votes`,
    "revocations/log": "base session store",
    "revocations/stream": "base session store revocations/log",
    "revocations/sync": "base session store revocations/log revocations/stream",
    "configuration/callers": "",
    "rpc/wire": "base session store/commands store session/codec revocations/log revocations/sync",
    "transport/internals": "",
    "overload/limits": "base session configuration/callers rpc/wire transport/internals",
    transport: "base transport/internals overload/limits",
    "overload/queues": "base transport/internals",
    "rpc/auth": `base session store/commands store configuration/callers rpc/wire
      transport/internals`,
    "rpc/validation": "session store session/codec rpc/wire",
    "overload/shedding": "base store rpc/wire overload/queues rpc/auth rpc/validation",
    overload: "base transport/internals overload/limits overload/queues overload/shedding",
    telemetry: "base session store transport/internals transport",
    configuration: "base session store/redis/connection configuration/callers transport telemetry",
    "configuration/environment": "base session transport telemetry configuration",
    "rpc/pipeline": `base store/commands telemetry/tracing store revocations/stream
      configuration/callers rpc/wire transport/internals overload/limits rpc/auth rpc/validation
      overload/queues overload/shedding`,
    "rpc/common": "base session store/commands store session/codec rpc/wire rpc/pipeline",
    "rpc/provider": `base session store/commands store session/codec rpc/wire overload/limits
      rpc/auth rpc/validation rpc/pipeline rpc/common`,
    "rpc/admin": `base session store/commands store session/codec revocations/log
      revocations/stream revocations/sync rpc/wire overload/limits rpc/auth rpc/validation
      rpc/pipeline rpc/common rpc/provider`,
    "rpc/health": "base rpc/wire overload/limits",
    "rpc/session": `base session session/rules store/commands store session/codec revocations/log
      configuration/callers rpc/wire overload/limits rpc/auth rpc/validation
      overload/shedding rpc/pipeline rpc/common rpc/provider`,
    "rpc/migration": `session store session/codec rpc/wire rpc/validation rpc/pipeline
      rpc/provider rpc/session`,
    "rpc/revocation": `base session store session/codec revocations/log revocations/stream
      revocations/sync configuration/callers rpc/wire overload/limits rpc/auth rpc/validation
      rpc/pipeline`,
    audit: "base session store/commands store session/codec",
    authority: `base session store session/codec store/memory revocations/log revocations/stream
      revocations/sync rpc/wire transport/internals overload/limits transport rpc/auth
      rpc/validation overload/shedding overload telemetry configuration
      configuration/environment rpc/pipeline rpc/common rpc/admin rpc/health rpc/session
      rpc/migration rpc/revocation audit`,
    testing: "base store store/memory configuration authority",
    ".": `base store/redis/doctor store/redis transport telemetry configuration
      configuration/environment authority testing`,
    "cli/common": `base session session/codec store/redis/connection transport telemetry
      configuration configuration/environment`,
    "cli/import": "base session/codec store/redis/scripts store/redis/connection",
    "cli/init": "base",
    "cli/load": "base session cli/common",
    "cli/probe": "base session telemetry configuration",
    "cli/watch": "base cli/common",
    "console/page": "",
    console: "base session/codec transport authority console/page",
    edge: "base transport telemetry configuration",
    "cli/actions": `base session store store/redis/connection store/redis/doctor store/redis
      configuration configuration/environment audit cli/common cli/import cli/init`,
    "cli/commands": `base session/codec transport telemetry configuration configuration/environment
      . cli/common cli/import cli/init cli/load cli/probe cli/watch console edge cli/actions`,
    cli: "base transport telemetry configuration/environment cli/common cli/commands",
  },
  client: {
    base: "",
    "telemetry/tracing": "base",
    transport: "base telemetry/tracing",
    cache: "base",
    options: "base telemetry/tracing transport cache",
    sync: "base telemetry/tracing transport cache",
    validation: "base telemetry/tracing transport cache options sync",
    follow: "base telemetry/tracing cache sync validation",
    mutations: "base transport cache options sync validation",
    telemetry: "base telemetry/tracing cache sync validation",
    watch: "base telemetry/tracing transport cache options sync",
    "test-time": "base telemetry/tracing transport options sync",
    ".": "base transport cache options sync validation follow mutations telemetry watch test-time",
    web: "base options validation follow mutations .",
    "express-session": "base options validation mutations . web",
    oidc: "base options .",
    adapters: "base options . web express-session oidc",
  },
};

/** @type {Readonly<Record<"server" | "client", Readonly<Record<string, readonly string[]>>>>} */
export const ALLOWED_IMPORTS = { server: toLists(TABLE.server), client: toLists(TABLE.client) };

/** @param {Readonly<Record<string, string>>} rows */
function toLists(rows) {
  return Object.fromEntries(
    Object.entries(rows).map(([directory, names]) => [directory, names.match(/\S+/g) ?? []]),
  );
}
