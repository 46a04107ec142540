import type { Request } from "express";

/** Ends a request with a status and a sentence for the user. */
export class Problem extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Returns a field of a form. One that is missing, or was sent twice, is empty. */
export function field(req: Request, name: string): string {
  const value = (req.body as Record<string, unknown> | undefined)?.[name];
  return typeof value === "string" ? value : "";
}

/** Returns a path if it is a page to come back to, or else "/". So no redirect leaves the shop. */
export function ownPage(path: string): string {
  return ["/account", "/devices", "/checkout"].includes(path) ? path : "/";
}
