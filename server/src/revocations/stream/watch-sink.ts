/** The output side of one client's watch stream. */
export interface WatchSink {
  /**
   * True if the stream's connection has reached its maximum age. It accepts no new streams and will
   * close this one soon.
   */
  readonly isRetiring: boolean;
  /**
   * Writes one message. Resolves with true once the transport has accepted it, which depends on how
   * fast the client reads, or with false if the stream has ended or was released. It never rejects.
   * Do not write again before the previous write has resolved.
   */
  write(message: Uint8Array): Promise<boolean>;
  /** Resolves the pending write and all later writes with false. */
  release(): void;
}
