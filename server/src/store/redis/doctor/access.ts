import { findDenial, type PermissionQuery } from "../link/permissions.js";
import { type Finding, ok, refuse, warn } from "./finding.js";
import type { NodeState } from "./node-state.js";

/** Judges the user that we are to Redis. */
export function judgeUser({ user }: NodeState): Finding {
  if (user === undefined) {
    return ok("user", "an own one, that may not ask for its name");
  }
  return user === "default"
    ? warn("user", "the default user, who may do everything; make one with its own rights")
    : ok("user", user);
}

/** Checks the user's permissions, as a running authority does. */
export async function inspectPermissions(query: PermissionQuery): Promise<Finding> {
  const denial = await findDenial(query);
  if (denial === undefined) return ok("permissions", "nothing that Coatcheck uses is denied");
  return (denial.isBlocking ? refuse : warn)("permissions", denial.message);
}

/** Judges the commands that can stop and crash the server. */
export function judgeDebugCommand({ config }: NodeState): Finding {
  const setting = config?.get("enable-debug-command");
  if (setting === undefined) {
    return warn("debug-command", "enable-debug-command cannot be asked for (CONFIG is denied)");
  }
  return setting === "no"
    ? ok("debug-command", "off")
    : warn("debug-command", `${setting}: it can stop and crash the server`);
}
