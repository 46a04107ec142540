import type { ValidationReply } from "../base/session.js";
import type { PendingValidation } from "../cache/verdict.js";

/** The key of a validation, and its last handover to the transport (P-112). */
export interface Sending {
  readonly key: string;
  /** Undefined while it waits for its batch. */
  request: PendingValidation | undefined;
}

/** An answer of the authority, with the request as it was sent. */
export interface Arrival {
  readonly request: PendingValidation;
  readonly reply: ValidationReply;
}

/** One validation on its way, which others with the same token may join. */
export interface Flight {
  readonly sending: Sending;
  /** True if it counts as a use. If not, a caller that joins it reports a use of its own. */
  readonly touch: boolean;
  /** Rejects with a `SessionAuthorityError`. */
  readonly arrival: Promise<Arrival>;
}

/**
 * The validations on their way, so that many callers with the same token share one
 * remote call. No caller owns it: one that gives up takes nothing from the others
 * (S-19). The key is the token's digest and the tenant, as a hit compares them (S-18).
 */
export class SingleFlight {
  readonly #flights = new Map<string, Flight>();
  #count = 0;

  /** The number of validations on their way, joinable or not. */
  get count(): number {
    return this.#count;
  }

  /** Finds the flight of a token, if it is not sent yet or `isJoinable` accepts its request. */
  find(key: string, isJoinable: (request: PendingValidation) => boolean): Flight | undefined {
    const flight = this.#flights.get(key);
    const request = flight?.sending.request;
    return request === undefined || isJoinable(request) ? flight : undefined;
  }

  /** Lets others join; a later flight of the same token takes the place of an earlier one. */
  add(flight: Flight): void {
    this.#flights.set(flight.sending.key, flight);
  }

  /** Counts a flight, from its start until `ended`. */
  started(): void {
    this.#count += 1;
  }

  /** Notes that the reply of a flight settled. */
  ended(sending: Sending): void {
    const { key } = sending;
    this.#count -= 1;
    if (this.#flights.get(key)?.sending === sending) this.#flights.delete(key);
  }
}
