import { type Finding, ok, refuse, unknown, unreadable, warn } from "./finding.ts";
import type { NodeState } from "./node-state.ts";
import { type Denials, findDenials, type PermissionQuery } from "./permissions.ts";

/** Warns if Coatcheck connects to Redis as the default user. */
export function checkUser({ user }: NodeState): Finding {
  if (user === undefined) {
    return ok("user", "the name of the Redis user is unknown (ACL WHOAMI is denied)");
  }
  return user === "default"
    ? warn(
        "user",
        "connected as the default user, which normally has every permission. Create a " +
          "restricted user with ACL SETUSER, and name it in COATCHECK_REDIS_URL",
      )
    : ok("user", `connected as the user ${user}`);
}

/** Checks the user's permissions and what scripts can do, as a running authority does. */
export async function inspectPermissions(query: PermissionQuery): Promise<readonly Finding[]> {
  const { permissions, features } = await findDenials(query);
  return [
    checkFeatures(features),
    permissions === undefined
      ? ok("permissions", "the Redis user has every permission that Coatcheck uses")
      : (permissions.isBlocking ? refuse : warn)("permissions", permissions.message),
  ];
}

function checkFeatures(features: Denials["features"]): Finding {
  if (features === "unknown") {
    return warn("scripts", "the support for Coatcheck's scripts is unknown (EVAL is denied)");
  }
  return features === undefined
    ? ok("scripts", "a test script found nothing missing that Coatcheck's scripts need")
    : refuse("scripts", features.message);
}

/** Warns if the DEBUG command is enabled, because it can block or crash Redis. */
export function checkDebugCommand({ config, isConfigDenied }: NodeState): Finding {
  const setting = config.get("enable-debug-command");
  if (setting === undefined) {
    const detail = unknown("enable-debug-command", isConfigDenied);
    return unreadable("debug-command", detail, isConfigDenied);
  }
  return setting === "no"
    ? ok("debug-command", "enable-debug-command is no")
    : warn(
        "debug-command",
        `enable-debug-command is ${setting}, so a client can block or crash Redis with ` +
          "DEBUG. Set it to no in redis.conf and restart Redis",
      );
}
