import type Bowser from "bowser";

import { require } from "./require.ts";

/**
 * Summarizes a user agent, as in "Safari 17 on iOS (mobile)". An unrecognised one is returned
 * unchanged. The result is the user's text either way, so escape it before displaying it.
 */
export function describeUserAgent(userAgent: string): string {
  if (userAgent === "") return "";
  const { browser, os, platform } = (require("bowser") as typeof Bowser).parse(userAgent);
  const { name = "", version = "" } = browser;
  const [system, kind] = [os.name ?? "", platform.type ?? ""];
  if (name === "" || system === "") return userAgent;
  const major = /^\d+/.exec(version)?.[0];
  return [name, major, "on", system, kind === "" ? undefined : `(${kind})`]
    .filter(Boolean)
    .join(" ");
}
