import {
  type ConnectionState,
  AvailabilityLog,
} from "#server/store/redis/connection/availability-log.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { CollectedLog } from "../../../../../kit/telemetry/collected-log.ts";
import { ManualClock } from "../../../../../kit/time/manual-clock.ts";

const PULL = "pull_revocations";

describe("the logging of Redis availability", () => {
  let clock: ManualClock;
  let log: CollectedLog;
  let availability: AvailabilityLog;
  let state: ConnectionState;

  beforeEach(() => {
    clock = new ManualClock();
    log = new CollectedLog();
    availability = new AvailabilityLog(clock, log, 3);
    state = availability.addConnection();
  });

  function readAll(line = state): void {
    for (const partition of [0, 1, 2]) line.recordSuccess(PULL, partition);
  }

  /** Connects and reads every partition. */
  function recover(): void {
    state.up();
    readAll();
  }

  /** The reason in each log line, or "healthy" if it has none. */
  function logged(): readonly unknown[] {
    return log.entries.map(({ fields }) => fields["reason"] ?? "healthy");
  }

  it("reports healthy once every partition has been read, and not before", () => {
    state.up();
    state.recordSuccess(PULL, 0);
    state.recordSuccess(PULL, 1);
    expect(logged()).toEqual([]);

    state.recordSuccess(PULL, 2);

    expect(logged()).toEqual(["healthy"]);
  });

  it("reports the connection's error instead of its consequences, and the outage's duration", () => {
    recover();
    state.down();
    state.recordFailure(PULL, 1, "CLOSED");
    state.connectionFailed("ECONNREFUSED");
    state.down();
    clock.advance(21_000);
    recover();

    expect(logged()).toEqual(["healthy", "ECONNREFUSED", "healthy"]);
    expect(log.entries.at(-1)?.fields).toMatchObject({ afterMs: 21_000 });
  });

  it.each(["ECONNRESET", "EPIPE"])("treats %s on an open connection as a close", (reason) => {
    recover();
    state.connectionFailed(reason);
    state.down();
    state.connectionFailed("ECONNREFUSED");
    state.down();

    expect(logged()).toEqual(["healthy", "ECONNREFUSED"]);
  });

  it("reports a connection reset if every attempt ends in one", () => {
    state.connectionFailed("ECONNRESET");
    state.down();

    expect(logged()).toEqual(["ECONNRESET"]);
  });

  it("reports a disconnect and its duration even if the reconnect is immediate", () => {
    recover();
    state.down();
    clock.advance(40);
    recover();

    expect(logged()).toEqual(["healthy", "CLOSED", "healthy"]);
    expect(log.entries.at(-1)?.fields).toEqual({ afterMs: 40 });
  });

  it("reports a connection that repeatedly closes before any reply", () => {
    recover();
    for (let attempt = 0; attempt < 5; attempt += 1) {
      state.down();
      state.up();
    }

    expect(logged()).toEqual(["healthy", "CLOSED"]);
  });

  it("reports the error of the next attempt instead of the preceding disconnect", () => {
    recover();
    state.down();
    state.up();
    state.connectionFailed("WRONGPASS");
    state.recordFailure(PULL, 0, "CLOSED");
    state.down();

    expect(logged()).toEqual(["healthy", "WRONGPASS"]);
  });

  it("lists each partition's reason once, using the connection's error for a closed node", () => {
    state.up();
    state.recordFailure(PULL, 0, "READONLY");
    state.recordFailure(PULL, 1, "READONLY");
    state.connectionFailed("ECONNREFUSED");
    state.recordFailure(PULL, 2, "CLOSED");

    expect(logged()).toEqual(["READONLY", "ECONNREFUSED, READONLY"]);
  });

  it("prefers an error from Redis itself to another node's earlier connection error", () => {
    state.up();
    state.connectionFailed("ECONNREFUSED");
    state.recordFailure(PULL, 0, "READONLY");

    expect(logged()).toEqual(["READONLY"]);
  });

  it.each(["MAXCLIENTS", "TLS_RESET"])("reports a node's %s instead of another's MOVED", (code) => {
    state.up();
    state.connectionFailed(code);
    state.recordFailure(PULL, 0, "MOVED");

    expect(logged()).toEqual([code]);
  });

  it.each(["MAXCLIENTS", "TLS_RESET"])("reports MOVED if %s has not recurred", (code) => {
    recover();
    state.connectionFailed(code);
    clock.advance(10_000);
    state.recordFailure(PULL, 0, "MOVED");

    expect(logged()).toEqual(["healthy", "MOVED"]);
  });

  it("reports a refused script until it runs again, even while pulls succeed", () => {
    recover();
    state.recordFailure("create_session", 0, "OOM");
    state.recordSuccess(PULL, 0);
    state.recordFailure("create_session", 1, "OOM");
    state.recordSuccess("create_session", 1);

    expect(logged()).toEqual(["healthy", "OOM", "healthy"]);
  });

  it.each(["MOVED", "CLOSED", "NOSCRIPT", "NOTPRIMARY", "TIMEOUT", "ERR"])(
    "leaves it to pulls to report a script's failure with %s",
    (reason) => {
      recover();
      state.recordFailure("create_session", 0, reason);

      expect(logged()).toEqual(["healthy"]);
    },
  );

  it("keeps the specific reason if the driver later reports a generic one", () => {
    state.connectionFailed("NO_PRIMARY");
    state.connectionFailed("CLOSED");
    state.connectionFailed("UNKNOWN");

    expect(logged()).toEqual(["NO_PRIMARY"]);
  });

  it("combines two connections: healthy only if both are, with one log line per change", () => {
    const other = availability.addConnection();
    state.up();
    other.up();
    readAll();
    expect(logged()).toEqual([]);
    readAll(other);
    expect(logged()).toEqual(["healthy"]);

    state.connectionFailed("ECONNREFUSED");
    state.down();
    other.down();
    recover();
    // The same applies if the log repeats a persistent failure.
    clock.advance(60_000);
    state.recordFailure(PULL, 0, "READONLY");
    expect(logged()).toEqual(["healthy", "ECONNREFUSED", "ECONNREFUSED"]);
    state.recordSuccess(PULL, 0);
    other.up();
    readAll(other);

    expect(logged()).toEqual(["healthy", "ECONNREFUSED", "ECONNREFUSED", "healthy"]);
  });

  it("does not report connections that the store closes itself", () => {
    recover();
    availability.stop();
    state.down();
    state.connectionFailed("ECONNREFUSED");

    expect(logged()).toEqual(["healthy"]);
  });
});
