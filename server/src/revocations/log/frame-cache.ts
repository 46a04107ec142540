import { compareRevisions, type Revision } from "../../session/revision.ts";
import type { EventFrame, FrameRequest } from "./event-frame.ts";

// Up-to-date watchers request the same few ranges, so a small cache is enough.
const FRAMES_MAX = 32;

/** Caches a partition's recent frames, so that watchers at the same revision share them. */
export class FrameCache {
  /** Oldest first. Searching from the end is cheaper than building a key for a map. */
  readonly #frames: { request: FrameRequest; through: Revision; frame: EventFrame }[] = [];
  #newest: Revision | undefined;

  /** Returns the cached frame for this request up to `through`, and calls `make` on a miss. */
  get(request: FrameRequest, through: Revision, make: () => EventFrame): EventFrame {
    // With a single watcher, nearly every request is for new events, and needs no search.
    const isNew = this.#newest === undefined || compareRevisions(through, this.#newest) > 0;
    if (isNew) this.#newest = through;
    const known = (isNew ? [] : this.#frames).findLast(
      (cached) =>
        compareRevisions(cached.through, through) === 0 &&
        compareRevisions(cached.request.announced, request.announced) === 0 &&
        compareRevisions(cached.request.scanned, request.scanned) === 0 &&
        cached.request.filter.key === request.filter.key,
    );
    if (known !== undefined) return known.frame;
    const frame = make();
    if (this.#frames.push({ request, through, frame }) > FRAMES_MAX) this.#frames.shift();
    return frame;
  }
}
