/** The tenant of all sessions of the model. */
export const TENANT = "acme";

/** The subject of each partition: one has all its sessions in one. */
export const SUBJECTS = ["ada", "bob"];

/** A session of the model. */
export interface ModelSession {
  readonly name: string;
  readonly id: string;
  readonly partition: number;
  readonly subject: string;
  /** True: it is created on the way, by a login, and not before the run begins. */
  readonly isLate: boolean;
}

/** Makes a session. Steps are told by its name, the authority has its id. */
export function modelSession(
  name: string,
  partition: number,
  { isLate = false }: { readonly isLate?: boolean } = {},
): ModelSession {
  return {
    name,
    id: `0${partition}${name.padEnd(22, "x")}`,
    partition,
    subject: SUBJECTS[partition] ?? "",
    isLate,
  };
}

/** The name of the session that an id names. */
export function nameOf(id: string): string {
  return id.slice(2).replace(/x+$/, "");
}
