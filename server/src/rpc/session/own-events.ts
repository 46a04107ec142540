import { randomBase62 } from "../../base/random.ts";
import type { RevocationEvent } from "../../session/event.ts";
import type { Revision } from "../../session/revision.ts";

/*
 * Recognizes the events of a login's own calls, such as a password reset (P-171).
 *
 * A revocation writes one event about a group in each partition, and its response has that revision.
 * UpdateSubjectSessions writes several, also in attempts whose response is lost, and returns only the
 * last. Their ids therefore begin with an id of the call.
 */

/** Returns a new id for one of the events of an UpdateSubjectSessions. */
export function eventIdOfCall(callId: string): string {
  return `${callId}.${randomBase62(12)}`;
}

/** Returns undefined if the id of the event names no call. */
function callIdOf({ eventId }: RevocationEvent): string | undefined {
  return /^(.+)\./.exec(eventId)?.[1];
}

/** True if one UpdateSubjectSessions wrote both events, in this order. */
function precedesInCall(event: RevocationEvent, last: RevocationEvent): boolean {
  if (event.isSubjectWide !== true || last.isSubjectWide !== true) return false;
  if (event.revision.sequence > last.revision.sequence) return false;
  return callIdOf(event) === callIdOf(last) && callIdOf(last) !== undefined;
}

/** A login's own calls in one generation of one partition. */
export class OwnEvents {
  readonly #sequences: readonly number[];

  constructor(revisions: readonly Revision[], { partition, generation }: Revision) {
    this.#sequences = revisions
      .filter((revision) => revision.partition === partition && revision.generation === generation)
      .map(({ sequence }) => sequence);
  }

  /** True if a call's last event is still to be read, so that its earlier ones look foreign. */
  hasAfter(through: Revision | undefined): boolean {
    return this.#sequences.some((sequence) => sequence > (through?.sequence ?? Infinity));
  }

  /** Returns the first event that another call wrote. */
  firstOther(events: readonly RevocationEvent[]): RevocationEvent | undefined {
    const named = events.filter(({ revision }) => this.#sequences.includes(revision.sequence));
    return events.find(
      (event) => !named.some((last) => last === event || precedesInCall(event, last)),
    );
  }
}
