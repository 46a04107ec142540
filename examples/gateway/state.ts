// The gateway's durable state. The checkpoint is in the same file as the data that events change,
// so a crash can never save one without the other.

import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";

import type { WatchedSession } from "@coatcheck/client";

/** The topics of one session. They outlive its connections. No token is stored. */
interface Subscriber extends WatchedSession {
  readonly topics: readonly string[];
}

interface Saved {
  readonly checkpoint?: string;
  readonly subscribers: readonly Subscriber[];
}

export class State {
  checkpoint: string | undefined;
  readonly subscribers: Map<string, Subscriber>;
  readonly #path: string;

  constructor(path: string) {
    const saved = existsSync(path) ? (JSON.parse(readFileSync(path, "utf8")) as Saved) : undefined;
    this.#path = path;
    this.checkpoint = saved?.checkpoint;
    this.subscribers = new Map(saved?.subscribers.map((each) => [each.sessionId, each]));
  }

  /** Replaces the file atomically. */
  save(): void {
    const saved = { checkpoint: this.checkpoint, subscribers: [...this.subscribers.values()] };
    writeFileSync(`${this.#path}.new`, JSON.stringify(saved));
    renameSync(`${this.#path}.new`, this.#path);
  }
}
