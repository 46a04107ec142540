/** The end of a request. An `AbortController` would create an exception for every request. */
export class RequestEnd {
  #listeners: (() => void)[] | undefined;
  hasEnded = false;

  get hasListeners(): boolean {
    return this.#listeners !== undefined;
  }

  /** Calls the listener when the request ends, or now if it has. */
  onEnd(listener: () => void): void {
    if (this.hasEnded) listener();
    else (this.#listeners ??= []).push(listener);
  }

  readonly end = (): void => {
    const listeners = this.#listeners ?? [];
    this.hasEnded = true;
    this.#listeners = undefined;
    for (const listener of listeners) listener();
  };
}
