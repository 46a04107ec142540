import type { Arrival } from "../base/arrival.ts";
import { OwnCalls } from "../mutations/own-calls.ts";

/**
 * What a request's login is checked against (P-170, P-171). An adapter that sees a request before it
 * checks the session creates this then, because the code in between may already read a credential.
 */
export class RequestStart {
  readonly ownCalls = new OwnCalls();
  arrival: Arrival | undefined;
}
