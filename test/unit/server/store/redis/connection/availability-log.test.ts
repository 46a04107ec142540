import {
  type ConnectionState,
  LinkState,
} from "#server/store/redis/connection/availability-log.js";
import { beforeEach, describe, expect, it } from "vitest";

import { CollectedLog } from "../../../../../kit/telemetry/collected-log.js";
import { ManualClock } from "../../../../../kit/time/manual-clock.js";

const PULL = "pull_revocations";

describe("the state of the way to Redis, as the log is told it", () => {
  let clock: ManualClock;
  let log: CollectedLog;
  let link: LinkState;
  let state: ConnectionState;

  beforeEach(() => {
    clock = new ManualClock();
    log = new CollectedLog();
    link = new LinkState(clock, log, 3);
    state = link.addConnection();
  });

  function readAll(line = state): void {
    for (const partition of [0, 1, 2]) line.answered(PULL, partition);
  }

  /** The reasons of the lines, "well" where there is none. */
  function told(): readonly unknown[] {
    return log.entries.map(({ fields }) => fields["reason"] ?? "well");
  }

  it("is well once every partition was read, and not before", () => {
    state.up();
    state.answered(PULL, 0);
    state.answered(PULL, 1);
    expect(told()).toEqual([]);

    state.answered(PULL, 2);

    expect(told()).toEqual(["well"]);
  });

  it("names the reason of the connection, not what follows from it, and how long it was away", () => {
    state.up();
    readAll();
    state.down();
    state.failed(PULL, 1, "CLOSED");
    state.connectionFailed("ECONNREFUSED");
    state.down();
    clock.advance(21_000);
    state.up();
    readAll();

    expect(told()).toEqual(["well", "ECONNREFUSED", "well"]);
    expect(log.entries.at(-1)?.fields).toMatchObject({ afterMs: 21_000 });
  });

  it.each(["ECONNRESET", "EPIPE"])("takes %s of an open connection for its close", (reason) => {
    state.up();
    readAll();
    state.connectionFailed(reason);
    state.down();
    state.connectionFailed("ECONNREFUSED");
    state.down();

    expect(told()).toEqual(["well", "ECONNREFUSED"]);
  });

  it("names the reset where it is all that attempts come to", () => {
    state.connectionFailed("ECONNRESET");
    state.down();

    expect(told()).toEqual(["ECONNRESET"]);
  });

  it("tells of a break also where the connection is back at once, and how long it took", () => {
    state.up();
    readAll();
    state.down();
    clock.advance(40);
    state.up();
    readAll();

    expect(told()).toEqual(["well", "CLOSED", "well"]);
    expect(log.entries.at(-1)?.fields).toEqual({ afterMs: 40 });
  });

  it("tells of a connection that is closed again and again before anything answers", () => {
    state.up();
    readAll();
    for (let attempt = 0; attempt < 5; attempt += 1) {
      state.down();
      state.up();
    }

    expect(told()).toEqual(["well", "CLOSED"]);
  });

  it("names what comes with the next attempt, not the break before it", () => {
    state.up();
    readAll();
    state.down();
    state.up();
    state.connectionFailed("WRONGPASS");
    state.failed(PULL, 0, "CLOSED");
    state.down();

    expect(told()).toEqual(["well", "WRONGPASS"]);
  });

  it("names every reason that the partitions have, once, and the nodes' own for what broke", () => {
    state.up();
    state.failed(PULL, 0, "READONLY");
    state.failed(PULL, 1, "READONLY");
    state.connectionFailed("ECONNREFUSED");
    state.failed(PULL, 2, "CLOSED");

    expect(told()).toEqual(["READONLY", "ECONNREFUSED, READONLY"]);
  });

  it("keeps what Redis itself answered, whatever befell another node before", () => {
    state.up();
    state.connectionFailed("ECONNREFUSED");
    state.failed(PULL, 0, "READONLY");

    expect(told()).toEqual(["READONLY"]);
  });

  it("remembers a script that is refused while pulls go on, until it runs again", () => {
    state.up();
    readAll();
    state.failed("create_session", 0, "OOM");
    state.answered(PULL, 0);
    state.failed("create_session", 1, "OOM");
    state.answered("create_session", 1);

    expect(told()).toEqual(["well", "OOM", "well"]);
  });

  it.each(["MOVED", "CLOSED", "NOSCRIPT", "NOTPRIMARY", "TIMEOUT", "ERR"])(
    "says nothing of a script that fails by %s: a pull decides",
    (reason) => {
      state.up();
      readAll();
      state.failed("create_session", 0, reason);

      expect(told()).toEqual(["well"]);
    },
  );

  it("keeps the better reason where the driver only knows that nothing works", () => {
    state.connectionFailed("NO_PRIMARY");
    state.connectionFailed("CLOSED");
    state.connectionFailed("UNKNOWN");

    expect(told()).toEqual(["NO_PRIMARY"]);
  });

  it("is told of two lines as of one: well where both are, and one line for a change", () => {
    const other = link.addConnection();
    state.up();
    other.up();
    readAll();
    expect(told()).toEqual([]);
    readAll(other);
    expect(told()).toEqual(["well"]);

    state.connectionFailed("ECONNREFUSED");
    state.down();
    other.down();
    state.up();
    readAll();
    // As it is where the log repeats a trouble that stays.
    clock.advance(60_000);
    state.failed(PULL, 0, "READONLY");
    expect(told()).toEqual(["well", "ECONNREFUSED", "ECONNREFUSED"]);
    state.answered(PULL, 0);
    other.up();
    readAll(other);

    expect(told()).toEqual(["well", "ECONNREFUSED", "ECONNREFUSED", "well"]);
  });

  it("says nothing of connections that the store itself ends", () => {
    state.up();
    readAll();
    link.stop();
    state.down();
    state.connectionFailed("ECONNREFUSED");

    expect(told()).toEqual(["well"]);
  });
});
