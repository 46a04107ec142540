// Sessions that a Spring Boot 3.4.5 service wrote, each with that service's own verdict.
// recorder/Recorder.java says how to make them again.

import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";

interface RecordedSession {
  /** The serializer (java, json) and the repository (default, indexed). */
  readonly setup: string;
  readonly scenario: string;
  /** One character for each byte. Empty if Spring deleted the key. */
  readonly hash: Readonly<Record<string, string>>;
  /** The time of the copy, and the key's PTTL at that time. */
  readonly atMs: number;
  readonly ttlMs: number;
  /** The user and the impersonator that the service reported for the cookie, or "". */
  readonly subject: string;
  readonly actor: string;
}

const file = readFileSync(new URL("sessions.json.gz", import.meta.url));

/** The recorded sessions whose key still existed. */
export const SPRING_RECORDS = (JSON.parse(gunzipSync(file).toString()) as RecordedSession[])
  .filter(({ ttlMs }) => ttlMs !== -2)
  .map(({ hash, ...record }) => ({
    ...record,
    value: Object.fromEntries(
      Object.entries(hash).map(([name, bytes]) => [name, Buffer.from(bytes, "latin1")]),
    ),
  }));
