/** A setting or a state of Redis that was looked at, and the judgement of it. */
export interface Finding {
  /** The name of the check, for people who look it up and for scripts. */
  readonly check: string;
  /** `refuse`: revocations would be lost or forgotten. `warn`: it costs or may hurt. */
  readonly level: "ok" | "warn" | "refuse";
  readonly detail: string;
}

/** Makes a finding that is fine. */
export function ok(check: string, detail: string): Finding {
  return { check, level: "ok", detail };
}

/** Makes a finding that costs or may hurt. */
export function warn(check: string, detail: string): Finding {
  return { check, level: "warn", detail };
}

/** Makes a finding with which no session is to be trusted to this Redis. */
export function refuse(check: string, detail: string): Finding {
  return { check, level: "refuse", detail };
}

/** Marks the findings about settings that cannot be read. The preflight check searches for it. */
export const CONFIG_DENIED = "(CONFIG is denied)";

/** Explains that a setting cannot be read, and how to allow it. */
export function unreadable(setting: string): string {
  return `cannot check ${setting} ${CONFIG_DENIED}. Grant the Redis user +config|get in its ACL`;
}

/** Returns the instruction to change a Redis setting so that it also survives a restart. */
export function configSet(setting: string, value: string | number): string {
  return `Run CONFIG SET ${setting} ${value}, then CONFIG REWRITE`;
}
