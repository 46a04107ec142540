export const TENANT = "acme";

/** The subject of each partition. All of a subject's sessions are in one partition. */
export const SUBJECTS = ["ada", "bob"];

export interface ModelSession {
  readonly name: string;
  readonly id: string;
  readonly partition: number;
  readonly subject: string;
  /** If true, a login creates the session during the run. Otherwise it exists from the start. */
  readonly isLate: boolean;
}

/** `name` appears in traces, and the session id is derived from it. */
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

export function nameOf(id: string): string {
  return id.slice(2).replace(/x+$/, "");
}
