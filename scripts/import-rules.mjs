/*
 * The imports that are allowed between the directories of `server/src` and of `client/src`. ESLint
 * enforces this table, and test/repo/layout.test.ts checks that it is complete and has no cycle.
 *
 * A key is a directory without its subdirectories, and "." is `src` itself. The value lists the
 * directories that it may import from, all of which must appear earlier in the table. The rows of
 * one top-level directory stand together, so the top-level directories form layers too.
 */

const TABLE = {
  server: {
    base: "",
    tracing: "",
    session: "base",
    "session/rules": "session",
    "session/codec": "session",
    "store/commands": "session session/rules",
    store: "base tracing session store/commands",
    "store/codec": "tracing session session/rules session/codec store/commands store",
    "store/memory/audit": "base store/commands store",
    "store/memory/partition": "base session session/rules store/commands store store/memory/audit",
    "store/memory": "base session session/rules store/commands store store/memory/partition",
    "store/redis/scripts": "session store/commands",
    "store/redis/failover/state": "base session store store/redis/scripts",
    "store/redis/connection": `base tracing session session/rules store/commands store
      store/redis/scripts store/redis/failover/state`,
    "store/redis/history": "base session store store/redis/connection",
    "store/redis/journal": "base session store store/redis/failover/state",
    "store/redis/votes": `base session store/redis/scripts store/redis/connection
      store/redis/journal`,
    "store/redis/doctor": `base session store store/redis/scripts store/redis/connection
      store/redis/history store/redis/journal store/redis/votes`,
    "store/redis/failover": `base session store/commands store store/codec store/redis/scripts
      store/redis/failover/state store/redis/connection store/redis/journal`,
    "store/redis": `base session session/rules store/commands store store/redis/scripts
      store/redis/failover/state store/redis/connection store/redis/history store/redis/journal
      store/redis/votes store/redis/doctor store/redis/failover`,
    "revocations/log": "base session store",
    "revocations/stream": "base session store revocations/log",
    "revocations/sync": "base session store revocations/log revocations/stream",
    "transport/internals": "",
    transport: "base transport/internals",
    telemetry: "base session store transport/internals transport",
    "configuration/callers": "",
    configuration: "base session store/redis/connection transport telemetry configuration/callers",
    "configuration/environment": "base session transport telemetry configuration",
    calls: "base session/codec store configuration/callers",
    "overload/limits": "base session transport/internals configuration/callers calls",
    "overload/queues": "base transport/internals",
    "overload/shedding": "base store calls overload/queues",
    overload: "base transport/internals overload/limits overload/queues overload/shedding",
    "rpc/wire": "session session/codec store/commands revocations/log revocations/sync calls",
    "rpc/auth":
      "base session store/commands store transport transport/internals configuration/callers calls",
    "rpc/validation": "session session/codec store calls",
    "rpc/pipeline": `base tracing store/commands store revocations/stream transport/internals
      configuration/callers calls overload/limits overload/queues overload/shedding rpc/wire
      rpc/auth rpc/validation`,
    "rpc/common": "base session session/codec store/commands store calls rpc/pipeline",
    "rpc/provider": `base session session/codec store/commands store calls overload/limits
      rpc/auth rpc/validation rpc/pipeline rpc/common`,
    "rpc/admin": `base session session/codec store/commands store store/codec revocations/log
      revocations/stream revocations/sync calls overload/limits rpc/auth rpc/validation
      rpc/pipeline rpc/common rpc/provider`,
    "rpc/health": "base calls overload/limits",
    "rpc/session": `base session session/rules session/codec store/commands store store/codec
      revocations/log configuration/callers calls overload/limits overload/shedding rpc/wire
      rpc/auth rpc/validation rpc/pipeline rpc/common rpc/provider`,
    "rpc/migration": `session session/codec store store/codec calls rpc/auth rpc/validation
      rpc/pipeline rpc/common rpc/provider rpc/session`,
    "rpc/revocation": `base session session/codec store revocations/log revocations/stream
      revocations/sync configuration/callers calls overload/limits rpc/wire rpc/auth
      rpc/validation rpc/pipeline`,
    audit: "base session store/commands store store/codec",
    authority: `base session store store/codec store/memory revocations/log revocations/stream
      revocations/sync transport/internals transport telemetry configuration
      configuration/environment overload/limits overload/shedding overload rpc/wire rpc/auth
      rpc/validation rpc/pipeline rpc/common rpc/admin rpc/health rpc/session rpc/migration
      rpc/revocation audit`,
    testing: "base store store/memory configuration/callers configuration authority",
    ".": `base store/redis/doctor store/redis transport telemetry configuration
      configuration/environment authority testing`,
    "console/page": "",
    console: "base session/codec transport configuration authority console/page",
    edge: "base transport telemetry configuration",
    "cli/common": `base session session/codec store/redis/connection transport telemetry
      configuration configuration/environment`,
    "cli/import": "base session/codec store/redis/scripts store/redis/connection",
    "cli/init": "base cli/common",
    "cli/load": "base session cli/common",
    "cli/probe": "base session telemetry configuration",
    "cli/watch": "base cli/common",
    "cli/actions": `base session store store/redis/connection store/redis/doctor store/redis
      transport configuration configuration/environment audit cli/common cli/import cli/init`,
    "cli/commands": `base session/codec transport telemetry configuration
      configuration/environment . console edge cli/common cli/import cli/init cli/load cli/probe
      cli/watch cli/actions`,
    cli: "base transport telemetry configuration/environment cli/common cli/commands",
  },
  client: {
    base: "",
    tracing: "base",
    "transport/owner": "base",
    transport: "base tracing transport/owner",
    cache: "base",
    options: "base tracing transport cache",
    sync: "base tracing transport cache",
    validation: "base tracing transport cache options sync",
    follow: "base tracing cache sync validation",
    mutations: "base transport cache options sync validation",
    telemetry: "base tracing cache sync validation",
    watch: "base tracing transport cache options sync",
    "test-time": "base tracing transport options sync",
    ".": "base transport cache options sync validation follow mutations telemetry watch test-time",
    web: "base tracing options validation follow mutations .",
    "express-session": "base options validation mutations . web",
    oidc: "base options .",
    adapters: "base tracing options . web express-session oidc",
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
