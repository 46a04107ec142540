// Tests the fault harness's checks on histories with and without violations.

import type { Revision } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { CHECKS } from "../../guarantee/harness/checks/checks.ts";
import { gatherEvidence } from "../../guarantee/harness/checks/evidence.ts";
import type { Episode, Fault } from "../../guarantee/harness/faults/fault.ts";
import type {
  HistoryRecord,
  CallReturned,
  CallSent,
  SessionSnapshot,
  TokenRef,
  ValidationRun,
} from "../../guarantee/harness/history.ts";
import {
  countAcrossStarts,
  countDelegations,
  countKeyRemovals,
  countSignedSessions,
} from "../../guarantee/harness/report.ts";

const SESSION_ID = "00aaaaaaaaaaaaaaaaaaaaaa";
const OTHER_ID = "00bbbbbbbbbbbbbbbbbbbbbb";
const MINUTE_MS = 60_000;

function rev(sequence: number): Revision {
  return { partition: 0, generation: 1, sequence };
}

function ticket(id: string, issued = rev(0)): TokenRef {
  const fields = { sessionId: SESSION_ID, subject: "ada", deviceId: "phone" };
  return { id, ...fields, issued, lifeMs: null };
}

let calls = 0;

/** A call that was sent at `atMs` and returned 5 ms later. */
function call(
  operation: CallSent["operation"],
  atMs: number,
  { result = {}, ...target }: Partial<CallSent> & { readonly result?: Partial<CallReturned> } = {},
): HistoryRecord[] {
  calls += 1;
  const name = `c${String(calls)}`;
  return [
    { by: "a", kind: "sent", call: name, operation, atMs, ...target },
    { by: "a", kind: "returned", call: name, atMs: atMs + 5, outcome: "done", ...result },
  ];
}

const CREATED = call("create", 10, { subject: "ada", result: { ticket: ticket("t1") } });

/** A revocation at sequence 3, which the listener also receives. */
function revoked(atMs: number, result: Partial<CallReturned> = {}): HistoryRecord[] {
  return [
    ...call("revoke", atMs, { ticket: ticket("t1"), result: { revision: rev(3), ...result } }),
    { by: "listener", kind: "read", atMs: atMs + 1, revision: rev(3), sessionId: SESSION_ID },
  ];
}

/** One validation result at `atMs`. A cached result rests on an earlier response. */
function validated(id: string, answer: string, atMs: number): HistoryRecord<ValidationRun> {
  const [outcome = "", from] = answer.split(" from ");
  const source = from === "memory" ? "cache" : "authority";
  return {
    ...{ by: "a", ticket: id, answer: outcome, source, count: 1 },
    kind: "validated",
    ...{
      firstMs: atMs,
      lastMs: atMs,
      provenMs: source === "cache" ? atMs - 700 : atMs - 1,
      answeredMs: atMs + 1,
    },
  } as const;
}

function episode(beganMs: number, wellMs: number, loses?: Fault["loses"]): Episode {
  const fault: Fault = {
    name: loses ?? "quiet",
    rows: "",
    ...(loses === undefined ? {} : { loses }),
    begin: () => ({ hits: [], hasHit: () => true, end: () => undefined }),
  };
  return { fault, hits: [], hasHit: true, beganMs, endedMs: wellMs, wellMs };
}

/** A history that has only a healthy mark every minute. */
const QUIET = Array.from({ length: 20 }, (_, minute) =>
  episode(minute * MINUTE_MS, (minute + 1) * MINUTE_MS - 1),
);

/** The labels of the invariants that a history violates. */
function violations(
  history: readonly HistoryRecord[],
  episodes: readonly Episode[] = QUIET,
): string[] {
  const evidence = gatherEvidence(history, episodes, { maxStalenessMs: 1_000, maxLagMs: 3_000 });
  const found = CHECKS.flatMap((check) => check(evidence).violations);
  return [...new Set(found.map(({ label }) => label))];
}

describe("a correct history", () => {
  it("has no violation", () => {
    const history = [
      ...CREATED,
      ...call("rotate", 500, { ticket: ticket("t1"), result: { ticket: ticket("t2") } }),
      ...revoked(1_000, { effectiveWithinMs: 6_001 }),
      validated("t1", "valid from memory", 1_500),
      validated("t1", "revoked", 2_500),
      validated("t2", "revoked", 3 * MINUTE_MS),
    ];
    expect(violations(history)).toEqual([]);
  });

  it("has no violation if a call with an unknown outcome may have revoked a later login", () => {
    const unknown = { outcome: "unknown" } as const;
    const history = [
      ...call("revoke-subject", 10, { subject: "ada", result: unknown }),
      ...call("create", 1_000, { subject: "ada", result: { ticket: ticket("t1", rev(9)) } }),
      validated("t1", "revoked", 2_000),
    ];
    expect(violations(history)).toEqual([]);
  });

  it("has no violation if a Reset skipped an event", () => {
    const history: HistoryRecord[] = [
      ...CREATED,
      ...revoked(1_000).slice(0, 2),
      { by: "listener", kind: "reset", atMs: 5_000, from: rev(2), through: rev(7) },
    ];
    expect(violations(history)).toEqual([]);
  });

  it("may accept a session whose revocation Redis lost, until the system has recovered", () => {
    const lossy = [episode(0, 20_000, "unreplicated"), episode(20_000, MINUTE_MS)];
    const late = [...CREATED, ...revoked(10_000), validated("t1", "valid", 15_000)];

    expect(violations(late, lossy)).toEqual([]);
    expect(violations([...late, validated("t1", "valid", 22_000)], lossy)).toContain("I1");
  });
});

describe("when Redis loses writes", () => {
  const lossy = [episode(10_000, 15_000, "writes"), episode(15_000, MINUTE_MS)];

  it.each([
    { sentMs: 11_000, expected: [] },
    { sentMs: 16_000, expected: ["I6"] },
  ])("a revocation sent at $sentMs ms without an event breaks $expected", (testCase) => {
    const result = { revision: rev(3), atMs: 18_000 };
    const revocation = call("revoke-everywhere", testCase.sentMs, { ticket: ticket("t1"), result });

    expect(violations([...CREATED, ...revocation], lossy)).toEqual(testCase.expected);
  });

  it.each([
    { operation: "rotate", sentMs: 11_000, expected: [] },
    { operation: "rotate", sentMs: 1_000, expected: ["I2"] },
    { operation: "log-in", sentMs: 11_000, expected: ["I1", "R1", "I2"] },
  ] as const)("a token accepted after $operation at $sentMs ms breaks $expected", (testCase) => {
    const target = { ticket: ticket("t1"), result: { ticket: ticket("t2") } };
    const history = [
      ...CREATED,
      ...call(testCase.operation, testCase.sentMs, target),
      validated("t1", "rotated", 12_000),
      validated("t1", "valid", 30_000),
    ];

    expect(violations(history, lossy)).toEqual(testCase.expected);
  });
});

describe("the checks detect", () => {
  it("a stale acceptance", () => {
    const history = [...CREATED, ...revoked(1_000), validated("t1", "valid from memory", 9_000)];

    expect(violations(history)).toContain("I1");
  });

  it("a login that is ended by a much earlier subject revocation", () => {
    const history = [
      ...call("revoke-subject", 10, { subject: "ada", exceptSessionId: OTHER_ID }),
      ...call("create", MINUTE_MS, { subject: "ada", result: { ticket: ticket("t1", rev(9)) } }),
      validated("t1", "revoked", MINUTE_MS + 1_000),
    ];
    expect(violations(history)).toEqual(["F-29"]);
  });

  it("a grace-period token that survives a login rotation", () => {
    const history = [
      ...CREATED,
      ...call("rotate", 1_000, { ticket: ticket("t1"), result: { ticket: ticket("t2") } }),
      ...call("log-in", 2_000, { ticket: ticket("t2"), result: { ticket: ticket("t3") } }),
      validated("t1", "valid from memory", 20_000),
    ];
    expect(violations(history)).toContain("I1");
  });

  it("a follower that is never notified of its session's end", () => {
    const history = [
      ...CREATED,
      ...call("follow", 500, { ticket: ticket("t1") }),
      ...revoked(1_000),
      validated("t1", "revoked", 10 * MINUTE_MS),
    ];
    expect(violations(history)).toEqual(["P-90"]);
  });

  it("a follower that is aborted without a cause", () => {
    const follow = call("follow", 500, { ticket: ticket("t1") });
    const [{ call: name } = { call: "" }] = follow.filter((record) => record.kind === "sent");
    const history: HistoryRecord[] = [
      ...CREATED,
      ...follow,
      { by: "a", kind: "unfollowed", call: name, atMs: 900, answer: "revoked" },
    ];
    expect(violations(history)).toEqual(["F-29"]);
  });

  it("an event that the stream omitted, even if an unrelated Reset follows minutes later", () => {
    const history: HistoryRecord[] = [
      ...CREATED,
      ...revoked(1_000).slice(0, 2),
      { by: "listener", kind: "read", atMs: 30_000, revision: rev(4), sessionId: OTHER_ID },
      { by: "listener", kind: "reset", atMs: 5 * MINUTE_MS, from: rev(4), through: rev(9) },
    ];
    expect(violations(history)).toEqual(["I6"]);
  });

  it("a long-revoked session that is accepted throughout a Redis restart", () => {
    const restart = [...QUIET.slice(0, 3), episode(199_000, 211_000, "writes")];
    const history = [
      ...CREATED,
      ...revoked(1_000),
      ...Array.from({ length: 100 }, (_, index) => validated("t1", "valid", 200_000 + 100 * index)),
    ];
    expect(violations(history, restart)).toEqual(expect.arrayContaining(["I1", "R1"]));
  });

  it("an acceptance after EVERYWHERE", () => {
    const everywhere = { achieved: "everywhere", effectiveWithinMs: 0 } as const;
    const history = [
      ...CREATED,
      ...revoked(1_000, everywhere),
      validated("t1", "valid from memory", 1_300),
    ];

    expect(violations(history)).toContain("I13");
  });

  it("an acceptance that ignores a minimum revision or a condition", () => {
    const probe = { by: "b", ticket: "t1", atMs: 1_010, answer: "valid" };
    const history: HistoryRecord[] = [
      ...CREATED,
      { ...probe, kind: "asked-too-much" },
      ...revoked(1_000),
      { ...probe, kind: "asked-since", revokedMs: 1_005 },
    ];
    expect(violations(history).toSorted()).toEqual(["I10", "P-04"]);
  });
});

it("a revocation that Redis may have lost does not count as a staleness trial", () => {
  const bounds = { maxStalenessMs: 1_000, maxLagMs: 3_000 };
  const history = [...CREATED, ...revoked(10_000)];
  function trials(episodes: readonly Episode[]): number {
    return gatherEvidence(history, episodes, bounds).trials.length;
  }

  expect(trials(QUIET)).toBe(1);
  expect(trials([episode(5_000, 20_000, "writes")])).toBe(0);
});

it("with votes, a replicated revocation may be late in a failover by the window and no more", () => {
  const failover = [episode(5_000, 20_000, "unreplicated")];
  function labelsAt(atMs: number): readonly string[] {
    const history = [
      ...CREATED,
      ...revoked(10_000, { achieved: "replicated" }),
      validated("t1", "valid from memory", atMs),
    ];
    const evidence = gatherEvidence(history, failover, {
      maxStalenessMs: 1_000,
      voteWindowMs: 4_000,
    });
    return CHECKS.flatMap((check) => check(evidence).violations).map(({ label }) => label);
  }

  expect(labelsAt(14_900)).not.toContain("I1");
  expect(labelsAt(15_100)).toContain("I1");
});

describe("the checks of writes", () => {
  const SESSION = { sessionId: SESSION_ID, version: 1, updates: [], creation: undefined };

  /** An update, and a later read whose result `read` derives from the update's name. */
  function updateAndRead(
    outcome: CallReturned["outcome"],
    read: (update: string) => Partial<SessionSnapshot>,
  ): HistoryRecord[] {
    const update = call("update", 100, { ticket: ticket("t1"), result: { outcome } });
    const sessions = [{ ...SESSION, ...read(`c${String(calls)}`) }];
    return [...CREATED, ...update, ...call("get", 200, { result: { sessions } })];
  }

  it.each([
    { outcome: "done", version: 2, hasUpdate: true, labels: [] },
    { outcome: "unknown", version: 2, hasUpdate: true, labels: [] },
    { outcome: "unknown", version: 1, hasUpdate: false, labels: [] },
    { outcome: "done", version: 1, hasUpdate: false, labels: ["R5 (lost)"] },
    { outcome: "done", version: 3, hasUpdate: true, labels: ["R5 (twice)"] },
    { outcome: "not-applied", version: 2, hasUpdate: true, labels: ["P-87"] },
  ] as const)(
    "find $labels if an update is $outcome and the version is then $version",
    ({ outcome, version, hasUpdate, labels }) => {
      const history = updateAndRead(outcome, (name) => ({
        version,
        updates: hasUpdate ? [name] : [],
      }));
      expect(violations(history)).toEqual(labels);
    },
  );

  it("excuse an update that a fault may have lost", () => {
    expect(
      violations(
        updateAndRead("done", () => ({})),
        [episode(150, 180, "writes")],
      ),
    ).toEqual([]);
  });

  it("find a creation that made two sessions", () => {
    const sessions = [SESSION_ID, OTHER_ID].map((sessionId) => ({
      ...SESSION,
      sessionId,
      creation: "c1",
    }));
    expect(violations([...CREATED, ...call("list", 200, { result: { sessions } })])).toEqual([
      "R5 (twice)",
    ]);
  });

  it.each([
    { beganMs: 50, endedMs: 90, labels: [] },
    { beganMs: -3_000, endedMs: -2_000, labels: ["R5 (twice)"] },
    { beganMs: 150, endedMs: 180, labels: ["R5 (twice)"] },
  ])(
    "find $labels in a call at 100 ms if Redis's clock is off from $beganMs to $endedMs ms",
    ({ beganMs, endedMs, labels }) => {
      const step = episode(beganMs, endedMs);
      const episodes = [{ ...step, fault: { ...step.fault, stepsRedisClock: true } }];
      const updated = updateAndRead("done", (name) => ({ version: 3, updates: [name] }));
      const creation = call("create", 100);
      const sessions = [SESSION_ID, OTHER_ID].map((sessionId) => ({
        ...SESSION,
        sessionId,
        creation: `c${String(calls)}`,
      }));
      const created = [...creation, ...call("list", 200, { result: { sessions } })];

      expect(violations(updated, episodes)).toEqual(labels);
      expect(violations(created, episodes)).toEqual(labels);
      const thrice = updateAndRead("done", (name) => ({ version: 4, updates: [name] }));
      expect(violations(thrice, episodes)).toEqual(["R5 (twice)"]);
    },
  );
});

describe("a delegation token", () => {
  const result = { ticket: { ...ticket("d1"), delegatedForMs: 10_000 } };
  const cached = [
    ...CREATED,
    ...call("delegate", 20, { result }),
    validated("d1", "valid from memory", 30),
  ];
  const rotation = { ticket: ticket("t1"), result: { ticket: ticket("t2") } };

  it.each([
    ["valid", 1_200, "a revocation", ["I1", "R1"], revoked(100)],
    ["valid", 1_200, "a login", ["I1", "R1"], call("log-in", 100, rotation)],
    ["rotated", 200, "a login", [], call("log-in", 100, rotation)],
    ["rotated", 200, "a periodic rotation", ["F-29"], call("rotate", 100, rotation)],
    ["valid", 11_000, "no call", ["I12"], []],
    ["expired-absolute", 11_000, "no call", [], []],
    ["expired-absolute", 200, "no call", ["F-29"], []],
  ])("that is %s at %i ms after %s violates %j", (...[answer, atMs, , labels, records]) => {
    expect(violations([...cached, ...records, validated("d1", answer, atMs)])).toEqual(labels);
  });

  it.each([
    [200, 0],
    [1_200, 1],
    [11_000, 0],
  ])("counts as checked only between the bound and its expiry: %i ms", (atMs, checked) => {
    const history = [...cached, ...revoked(100), validated("d1", "revoked", atMs)];
    const evidence = gatherEvidence(history, QUIET, { maxStalenessMs: 1_000, maxLagMs: 3_000 });

    expect(countDelegations(evidence)).toEqual({ accepted: 1, checked });
  });
});

describe("a signed session", () => {
  const result = { ticket: { ...ticket("d1"), delegatedForMs: 10_000, isSigned: true } };
  const issued = [...CREATED, ...call("delegate", 20, { result })];
  const filled: HistoryRecord[] = [
    { by: "a", kind: "signed-used", ticket: "d1", atMs: 30 },
    validated("d1", "valid from memory", 30),
  ];

  function count(history: readonly HistoryRecord[]) {
    const bounds = { maxStalenessMs: 1_000, maxLagMs: 3_000 };
    return countSignedSessions(gatherEvidence([...issued, ...history], QUIET, bounds));
  }

  it("violates the bound if a new client accepts its replay", () => {
    const replay = { ...validated("d1", "valid from memory", 2_000), by: "new" };

    expect(violations([...issued, ...revoked(100), replay])).toEqual(["I1", "R1"]);
  });

  it.each([
    ["a", 1_000, { checked: 0, replayed: 0 }],
    ["a", 1_200, { checked: 1, replayed: 0 }],
    ["new", 1_000, { checked: 0, replayed: 0 }],
    ["new", 1_200, { checked: 0, replayed: 1 }],
  ])("that the client %s rejects at %i ms counts as %o", (by, atMs, counts) => {
    const rejection = { ...validated("d1", "revoked", atMs), by };

    expect(count([...filled, ...revoked(100), rejection])).toMatchObject(counts);
  });

  describe("that is older than its receiver", () => {
    const started: HistoryRecord = { by: "new", kind: "started", atMs: 2_000 };

    function countOlder(history: readonly HistoryRecord[], episodes = QUIET) {
      const bounds = { maxStalenessMs: 1_000, maxLagMs: 3_000 };
      return countAcrossStarts(gatherEvidence([...issued, ...history], episodes, bounds));
    }

    it.each([
      ["between its signing and the start", 1, 100, {}, QUIET],
      ["that may precede its signing", 0, 24, {}, QUIET],
      ["less than L before the start", 0, 1_500, {}, QUIET],
      ["in another partition", 0, 100, { revision: { ...rev(3), partition: 1 } }, QUIET],
      ["of a session that had ended", 0, 100, { wasEnded: true }, QUIET],
      ["that Redis may have lost", 0, 100, {}, [episode(200, 300, "unreplicated")]],
    ])("and is used after a revocation %s counts as %i", (...[, used, atMs, given, episodes]) => {
      const other = call("revoke", atMs, {
        ticket: { ...ticket("t9"), sessionId: OTHER_ID },
        result: { revision: rev(3), wasEnded: false, wasUnknown: false, ...given },
      });
      const use: HistoryRecord = { by: "new", kind: "signed-used", ticket: "d1", atMs: 2_100 };

      expect(countOlder([...other, started, use], episodes)).toEqual({ used, replayed: 0 });
    });

    it.each([
      [100, "revoked", 1],
      [100, "unavailable", 0],
      [1_500, "revoked", 0],
    ])("and ends at %i ms, and is %s, counts as %i replays", (atMs, answer, replayed) => {
      const replay = { ...validated("d1", answer, 3_000), by: "new" };

      expect(countOlder([...revoked(atMs), started, replay])).toEqual({ used: 0, replayed });
    });

    it.each([
      ["a revocation", revoked(100)],
      ["its subject's revocation", call("revoke-subject", 100, { subject: "ada" })],
      ["a login", call("log-in", 100, { ticket: ticket("t1"), result: { ticket: ticket("t2") } })],
    ])("violates the bound if it is accepted after %s before the start", (_, end) => {
      const replay = { ...validated("d1", "valid from memory", 2_001), by: "new" };

      expect(violations([...issued, ...end, started, replay])).toContain("I1");
    });
  });

  it("is counted from the latest counters of each client", () => {
    const counters = ["a", "a", "b"].map((by, used): HistoryRecord => {
      return { by, kind: "signed-counts", atMs: used, used, ignored: { marked: 2 * used } };
    });

    expect(count([])).toMatchObject({ used: 0 });
    expect(count(counters)).toMatchObject({ clients: 2, used: 3, ignored: { marked: 6 } });
  });
});

describe("a delegation token whose key was removed", () => {
  const result = { ticket: { ...ticket("d1"), delegatedForMs: 10 * MINUTE_MS, key: "old" } };
  const issued = [...CREATED, ...call("delegate", 20, { result })];
  const hit = validated("d1", "valid from memory", 30);

  function removed(key: string): HistoryRecord {
    return { by: "operator", kind: "key-removed", atMs: 1_000, key };
  }

  it.each([
    ["valid from memory", 61_020, "old", []],
    ["valid from memory", 61_040, "old", ["P-150"]],
    ["valid", 61_040, "old", ["P-150"]],
    ["valid", 61_040, "another", []],
    ["unavailable", 61_040, "old", []],
    ["not-found", 61_040, "old", ["F-29"]],
  ])("and is %s at %i ms, for the key %s, violates %j", (...[answer, atMs, key, labels]) => {
    expect(violations([...issued, hit, removed(key), validated("d1", answer, atMs)])).toEqual(
      labels,
    );
  });

  it.each([
    ["past the bound", 1, [hit], 62_000],
    ["within the bound", 0, [hit], 60_000],
    ["without a cache hit", 0, [], 62_000],
    ["after a cache hit in another process", 0, [{ ...hit, by: "b" }], 62_000],
    ["after a revocation", 0, [hit, ...revoked(100)], 62_000],
    ["after its expiry", 0, [hit], 11 * MINUTE_MS],
  ])("and is probed %s counts as %i", (...[, probed, records, atMs]) => {
    const results = [validated("d1", "valid", 1_500), validated("d1", "unavailable", atMs)];
    const history = [...issued, ...records, removed("old"), ...results];
    const evidence = gatherEvidence(history, QUIET, { maxStalenessMs: 1_000, maxLagMs: 3_000 });

    expect(countKeyRemovals(evidence)).toEqual({ removals: 1, probed, latestMs: 500 });
  });
});
