import { compareRevisions, type Revision } from "../../session/revision.js";
import type { EventFrame, FrameRequest } from "./event-frame.js";

// Up-to-date watchers request the same few ranges, so a small cache is enough.
const FRAMES_MAX = 32;

/** Caches a partition's recent frames, so that watchers at the same revision share them. */
export class FrameCache {
  readonly #frames = new Map<string, EventFrame>();
  /** Consecutive watchers usually want the same frame, and comparing is cheaper than a key. */
  #last: { request: FrameRequest; through: Revision; frame: EventFrame } | undefined;

  /** Returns the cached frame for this request up to `through`, and calls `make` on a miss. */
  get(request: FrameRequest, through: Revision, make: () => EventFrame): EventFrame {
    const last = this.#last;
    if (
      last?.request.filter.key === request.filter.key &&
      compareRevisions(last.request.announced, request.announced) === 0 &&
      compareRevisions(last.request.scanned, request.scanned) === 0 &&
      compareRevisions(last.through, through) === 0
    ) {
      return last.frame;
    }
    const frame = this.#find(request, through, make);
    this.#last = { request, through, frame };
    return frame;
  }

  #find(request: FrameRequest, through: Revision, make: () => EventFrame): EventFrame {
    const key = [
      revisionKey(request.announced),
      revisionKey(request.scanned),
      revisionKey(through),
      request.filter.key,
    ].join(" ");
    const known = this.#frames.get(key);
    if (known !== undefined) {
      return known;
    }
    const created = make();
    this.#frames.set(key, created);
    for (const oldest of this.#frames.keys()) {
      if (this.#frames.size <= FRAMES_MAX) {
        break;
      }
      this.#frames.delete(oldest);
    }
    return created;
  }
}

function revisionKey({ generation, sequence }: Revision): string {
  return `${generation}-${sequence}`;
}
