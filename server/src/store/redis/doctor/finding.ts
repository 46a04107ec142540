import type { Redis } from "ioredis";

/** The result of checking one Redis setting or state. */
export interface Finding {
  /** The stable name of the check, as used in the manual and by scripts. */
  readonly check: string;
  /**
   * `refuse` means that Redis is unsafe or unusable for sessions. `warn` means a smaller risk or a
   * waste of resources.
   */
  readonly level: "ok" | "warn" | "refuse";
  readonly detail: string;
  /** True if the failure can end at any moment without a change of settings. */
  readonly isTemporary?: boolean;
  /** True for a warning that never affects the exit code. */
  readonly isAdvice?: boolean;
}

export function ok(check: string, detail: string): Finding {
  return { check, level: "ok", detail };
}

/** Creates a warning about a risk or a waste of resources. */
export function warn(check: string, detail: string): Finding {
  return { check, level: "warn", detail };
}

/** Creates a warning about availability or a permitted choice, which `--strict` does not count. */
export function advise(check: string, detail: string): Finding {
  return { ...warn(check, detail), isAdvice: true };
}

export const USE_VOTES =
  "Let the instances vote, as coatcheck init --sentinel does (docs/operations/voters.md)";

/** Creates a finding that makes this Redis unsafe or unusable for sessions. */
export function refuse(check: string, detail: string): Finding {
  return { check, level: "refuse", detail };
}

/** Creates the finding that too few Redis replicas follow a primary at present. */
export function tooFewReplicas(detail: string): Finding {
  return { ...refuse("replicas", detail), isTemporary: true };
}

/** Returns a function that prefixes a finding with the node's address. */
export function at({ options: { host = "", port } }: Redis): (finding: Finding) => Finding {
  return (finding) => ({ ...finding, detail: `${host}:${port ?? ""}: ${finding.detail}` });
}

/** Marks the findings about settings that cannot be read. The preflight check searches for it. */
export const CONFIG_UNREADABLE = "(CONFIG GET is denied or incomplete)";

/** Marks a failure that the operator has accepted. The preflight check searches for it. */
export const OVERRIDDEN = "(overridden by COATCHECK_REDIS_SKIP_CHECKS)";

/** The advice if the ACL denies CONFIG GET. The preflight check searches for it. */
export const GRANT_CONFIG = "Grant the Redis user +config|get, or check with your provider";

/** Explains that a setting cannot be read, and what to do about it. */
export function unreadable(setting: string, isConfigDenied: boolean): string {
  const advice = isConfigDenied
    ? GRANT_CONFIG
    : "The server withholds it. No ACL grant can help, so check with your provider";
  return `${setting} is unknown ${CONFIG_UNREADABLE}. ${advice}`;
}

/** Explains that a value is missing from the reply to INFO. */
export function unreported(name: string): string {
  return `${name} is unknown (INFO does not report it)`;
}

/** Returns the instruction to change a Redis setting so that it also survives a restart. */
export function configSet(setting: string, value: string | number): string {
  return `Run CONFIG SET ${setting} ${value}, then CONFIG REWRITE`;
}
