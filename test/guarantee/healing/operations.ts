import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { VOTE_WINDOW_MS } from "#server/store/redis/connection/vote-proofs.ts";

import { pick, shuffled } from "../../kit/random/seeded-random.ts";
import { slowLoad } from "../../kit/redis/slow-load.ts";
import { type Member, until } from "./member.ts";
import type { Setup } from "./setup.ts";

export interface Round {
  readonly setup: Setup;
  readonly random: () => number;
  /** The roles at the start of the round. */
  readonly primary: Member;
  readonly replicas: readonly Member[];
  /** Waits for a primary and every instance but `absent`, and then requires service in time. */
  readonly recover: (absent?: Member) => Promise<void>;
}

interface Operation {
  /**
   * The other operation of the round must claim none of these. That keeps a round within the
   * assumptions of docs/protocol/votes.md, because only one operation can replace the primary.
   */
  readonly claims: readonly (Member | "journals")[];
  /** Ends with all of its processes running again. */
  readonly run: (other?: Operation) => Promise<void>;
}

type Planner = (round: Round) => Operation;

const SIGNALS = { kill: "SIGKILL", freeze: "SIGSTOP", restart: "SIGTERM" } as const;
/** The time that instances get to learn a Sentinel's new address. */
const MOVE_INTERVAL_MS = 15_000;

const TARGETS: Readonly<Record<string, (round: Round) => readonly Member[]>> = {
  primary: ({ primary }) => [primary],
  replica: ({ random, replicas }) => [pick(random, replicas)],
  sentinel: ({ random, setup }) => [pick(random, setup.sentinels)],
  instance: ({ random, setup }) => [pick(random, setup.instances)],
  host({ random, setup: { nodes, sentinels, voters } }) {
    const host = pick(random, [0, 1, 2]);
    return [nodes, sentinels, voters].flatMap((members) => members.slice(host, host + 1));
  },
};

export const OPERATIONS: ReadonlyMap<string, Planner> = new Map([
  ...Object.entries(TARGETS).flatMap(([target, choose]) =>
    Object.entries(SIGNALS).map(([verb, signal]): [string, Planner] => [
      `${verb}-${target}`,
      (round) => interrupt(round, choose(round), signal),
    ]),
  ),
  ["failover", failOver],
  ["stale-promotion", promoteStalePrimary],
  ["slow-load", crashWithSlowLoad],
  ["empty-disk", emptyDisk],
  ["move-sentinel", moveSentinel],
  ["move-all-sentinels", moveAllSentinels],
  ["roll-instances", (round) => roll(round, round.setup.instances)],
  ["roll-sentinels", (round) => roll(round, round.setup.sentinels)],
  ["roll-redis", (round) => roll(round, [...round.replicas, round.primary])],
]);

function interrupt(round: Round, members: readonly Member[], signal: NodeJS.Signals): Operation {
  const { setup, random, recover } = round;
  // The vote's window and the Sentinels' timeout are both 5 s.
  const downMs = signal === "SIGTERM" ? 0 : 15_000 * random();
  const mustHealFirst = downMs > 7_500 && !members.some((each) => setup.instances.includes(each));
  async function run(): Promise<void> {
    await Promise.all(members.map((member) => member.stop(signal)));
    await sleep(downMs);
    if (mustHealFirst) await recover();
    await Promise.all(members.map((member) => member.start()));
  }
  return { claims: members, run };
}

function failOver({ setup, random, primary }: Round): Operation {
  const sentinel = pick(random, setup.sentinels);
  async function run(): Promise<void> {
    await until("a forced failover", async () => {
      if ((await setup.namedBy(sentinel)) !== primary) return true;
      // Sentinel rejects the command during a failover, and does not retry one that failed.
      await setup.call(sentinel, "SENTINEL", "FAILOVER", "main");
      return false;
    });
  }
  return { claims: [primary, sentinel], run };
}

/** After a failover, leaves the Sentinels only the old primary, which has not resynchronized. */
function promoteStalePrimary({ setup, random, primary, replicas, recover }: Round): Operation {
  const signal = pick(random, [SIGNALS.kill, SIGNALS.freeze]);
  async function run(): Promise<void> {
    await primary.stop(signal);
    await recover();
    await setup.untilAllVote();
    const marker = ["healing:marker", String(Date.now())] as const;
    await setup.call(await setup.primary(), "SET", ...marker);
    await Promise.all(replicas.map((node) => node.stop("SIGKILL")));
    await primary.start();
    await until("the old primary's promotion", async () => (await setup.primary()) === primary);
    assert((await setup.call(primary, "GET", marker[0])) !== marker[1], "The node is not stale");
    await recover();
    await Promise.all(replicas.map((node) => node.start()));
  }
  // Going back needs journals that cover the time since the first failover.
  return { claims: [...setup.nodes, "journals"], run };
}

/** Restarts the primary at once, and requires service while it is still loading. */
function crashWithSlowLoad({ setup, primary, recover }: Round): Operation {
  async function run(): Promise<void> {
    const flags = await slowLoad((command, ...args) => setup.call(primary, command, ...args));
    await primary.stop("SIGKILL");
    async function endLoadAfterRecovery(): Promise<void> {
      await recover();
      await assert.rejects(setup.call(primary, "PING"), /LOADING/);
      await setup.call(primary, "CONFIG", "SET", "key-load-delay", "0");
    }
    await Promise.all([primary.start(flags), endLoadAfterRecovery()]);
  }
  // A Sentinel that has restarted too cannot know that the primary has.
  return { claims: [primary, ...setup.sentinels], run };
}

function emptyDisk({ setup, random, primary, recover }: Round): Operation {
  const [voter, next] = shuffled(random, setup.voters) as [Member, Member];
  async function run(other?: Operation): Promise<void> {
    await voter.stop("SIGTERM");
    setup.emptyJournal(voter);
    await voter.start();
    await setup.untilReady(voter);
    await next.stop("SIGTERM");
    await sleep(VOTE_WINDOW_MS);
    // A failover can lose the newcomer's takeover of the name, and a new one needs all voters.
    if (other?.claims.includes(primary) !== true) await recover(next);
    await next.start();
  }
  return { claims: [...setup.voters, "journals"], run };
}

function moveSentinel({ setup, random }: Round): Operation {
  const sentinel = pick(random, setup.sentinels);
  return {
    claims: [sentinel],
    run: () => setup.move(sentinel).then(() => sleep(MOVE_INTERVAL_MS)),
  };
}

/** Ends with a failover, which instances can only learn of at the new addresses. */
function moveAllSentinels({ setup, primary, recover }: Round): Operation {
  async function run(): Promise<void> {
    for (const sentinel of setup.sentinels) {
      await setup.move(sentinel);
      await sleep(MOVE_INTERVAL_MS);
    }
    await primary.stop("SIGKILL");
    await recover();
    await primary.start();
  }
  return { claims: [...setup.sentinels, primary], run };
}

function roll({ setup }: Round, members: readonly Member[]): Operation {
  async function run(): Promise<void> {
    for (const member of members) {
      await member.stop("SIGTERM");
      await member.start();
      await setup.untilReady(member);
    }
  }
  return { claims: members, run };
}
