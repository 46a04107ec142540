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
  /** The address of the node, if there are several. `detail` then begins with it. */
  readonly node?: string;
  /** The reason for a warning or failure, if the authority treats it specially. */
  readonly cause?: "config-denied" | "config-withheld" | "snapshots-only" | "loading";
  /** True for a failure that the operator has turned into a warning. */
  readonly isOverridden?: boolean;
  /** True if the failure can end at any moment without a change of settings. */
  readonly isTemporary?: boolean;
  /** True for a warning that never affects the exit code. */
  readonly isAdvice?: boolean;
  /** True for a warning that an instance logs too. */
  readonly isLogged?: boolean;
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

/**
 * The checks whose failure prevents a start. Unexpected Redis replicas only withdraw the bound or
 * fail the calls, and logouts work even if the memory in use is unknown.
 */
const BLOCKING: ReadonlySet<string> = new Set(["version", "eviction-policy", "clock", "failover"]);

/**
 * True if an instance refuses to start with this finding. A Redis without any persistence is no
 * such case, because its restart loses the sessions together with their revocations.
 */
export function preventsStart({ check, level, cause }: Finding): boolean {
  return level === "refuse" && (BLOCKING.has(check) || cause === "snapshots-only");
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

/** Attributes a finding to one of several nodes. */
export function at(node: string, finding: Finding): Finding {
  return { ...finding, node, detail: `${node}: ${finding.detail}` };
}

/** Creates the warning of a check that cannot read a setting. */
export function unreadable(check: string, detail: string, isConfigDenied: boolean): Finding {
  return { ...warn(check, detail), cause: isConfigDenied ? "config-denied" : "config-withheld" };
}

export const CONFIG_UNREADABLE = "(CONFIG GET is denied or incomplete)";

/** Explains that a setting cannot be read, and what to do about it. */
export function unknown(setting: string, isConfigDenied: boolean): string {
  const advice = isConfigDenied
    ? "Grant the Redis user +config|get, or check with your provider"
    : "The server withholds it. No ACL grant can help, so check with your provider";
  return `${setting} is unknown ${CONFIG_UNREADABLE}. ${advice}`;
}

/** Explains that a value is missing from the reply to INFO. */
export function unreported(name: string): string {
  return `${name} is unknown (INFO does not report it)`;
}

/** Returns the instruction to change a Redis setting so that it also survives a restart. */
export function configSet(setting: string, value: string | number, isEnterprise = false): string {
  return isEnterprise
    ? `Choose the provider's setting for ${setting} ${value}`
    : `Run CONFIG SET ${setting} ${value}, then CONFIG REWRITE`;
}
