import Bowser from "bowser";

/**
 * Summarizes a user agent, as in "Safari 17 on iOS (mobile)". An unrecognised one is returned
 * unchanged. The result is the user's text either way, so escape it before displaying it.
 */
export function describeUserAgent(userAgent: string): string {
  if (userAgent === "") return "";
  const { browser, os, platform } = Bowser.parse(userAgent);
  if (!browser.name || !os.name) return userAgent;
  const version = browser.version ? ` ${Number.parseInt(browser.version, 10)}` : "";
  const kind = platform.type ? ` (${platform.type})` : "";
  return `${browser.name}${version.replace(" NaN", "")} on ${os.name}${kind}`;
}
