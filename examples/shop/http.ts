import type { Request } from "express";

/** An error with an HTTP status and a message that is safe to show to the user. */
export class Problem extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Returns a form field, or an empty string if it is missing or was sent more than once. */
export function field(req: Request, name: string): string {
  const value = (req.body as Record<string, unknown> | undefined)?.[name];
  return typeof value === "string" ? value : "";
}

/**
 * Returns the path if it is an allowed redirect target, and "/" otherwise, to prevent open
 * redirects.
 */
export function ownPage(path: string): string {
  return ["/account", "/devices", "/checkout"].includes(path) ? path : "/";
}
