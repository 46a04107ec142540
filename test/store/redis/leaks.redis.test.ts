// Redis only, because this store writes files and can be monitored.

import { describe, expect, it } from "vitest";

import { leakScan } from "../../guarantee/leaks/leak-scan.ts";

/** `npm run suite -- leaks` does the same with 100,000. */
const REQUESTS = 3_000;
const PLANTED_REQUESTS = 200;

describe("a token, a secret or a digest", () => {
  it("is in no log, metric, error, response, file, slow log or monitored command (S-04, S-46, B-17)", async () => {
    const { places, requests, failures, secrets, delegations, spans } = await leakScan({
      requests: REQUESTS,
    });

    const found = places
      .filter(({ name }) => !name.startsWith("control"))
      .filter(({ secrets: leaked, digests = [] }) => leaked.length + digests.length > 0);
    expect(found).toEqual([]);
    expect(requests).toBeGreaterThanOrEqual(REQUESTS);
    // The requests were a mix of valid and invalid ones, and produced enough secrets.
    expect(failures / requests).toBeGreaterThan(0.2);
    expect(failures / requests).toBeLessThan(0.6);
    expect(secrets).toBeGreaterThan(REQUESTS / 10);
    expect(delegations).toBeGreaterThan(REQUESTS / 100);
    expect(spans).toBeGreaterThan(REQUESTS / 10);
    // Every location had content, and the scan found digests in the locations that store them.
    expect(places.filter(({ bytes }) => bytes === 0)).toEqual([]);
    const controls = places.filter(({ name }) => name.startsWith("control"));
    expect(controls.map(({ name }) => name)).toEqual(
      expect.arrayContaining([expect.stringContaining("rdb"), expect.stringContaining("aof")]),
    );
    expect(controls.filter(({ digests = [] }) => digests.length === 0)).toEqual([]);
  });

  it("is found in each location where it is planted, which proves that the scan works", async () => {
    const { places } = await leakScan({ requests: PLANTED_REQUESTS, isPlanted: true });

    const found = places.filter(({ secrets }) =>
      secrets.some((each) => each.startsWith("a secret at")),
    );
    // The number in the name of the append-only file varies.
    const names = found.map(({ name }) => name.replace(/^.*[/]appendonly[.].*[.]incr/, "incr"));
    expect(names.sort()).toEqual(
      [
        "the log",
        "the metrics",
        "the export by OTLP",
        "answers and errors",
        "the command line",
        "the audit trail",
        "the file of the audit trail",
        "incr.aof",
        "dump.rdb",
        "SLOWLOG",
        "MONITOR",
        "CLIENT LIST",
      ].sort(),
    );
    const withDigests = found.filter(({ digests = [] }) => digests.length > 0);
    expect(withDigests.map(({ name }) => name)).toEqual(
      places.flatMap(({ name, digests }) =>
        digests === undefined || name.startsWith("control") ? [] : [name],
      ),
    );
  });
});
