import type { Reporter } from "../base/reporter.ts";

/**
 * Warns once of a delegation token that arrived where `acceptDelegation` is not set. An outsider can
 * cause this warning, so it must not read as advice to accept the token.
 */
export function warnOfDelegation(reporter: Reporter): void {
  reporter.warnOnce(
    "ignored a delegation token",
    "acceptDelegation is not set. Anyone can send such a token, so if users can reach this service, set the option to false, which silences this warning. Set it to true only in an internal service that your other services call for a user",
  );
}
