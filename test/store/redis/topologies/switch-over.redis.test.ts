// `host.sh step-down` on the primary's host, under traffic.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { expect, it, onTestFinished } from "vitest";

import { repetitions } from "../../../kit/random/scale.ts";
import { AcknowledgedWrites } from "./acknowledged-writes.ts";
import { HAS_THREE_HOSTS, STEP_DOWN, ThreeHosts } from "./three-hosts.ts";

const SWITCH_OVERS = repetitions(20, 2);

it.runIf(HAS_THREE_HOSTS).each([
  { name: "without TLS", flags: [] },
  { name: "with TLS", flags: ["--redis-tls"] },
])(
  `${SWITCH_OVERS} switch-overs lose no acknowledged write $name`,
  async ({ flags }) => {
    const setup = new ThreeHosts();
    onTestFinished(() => setup.close());
    await setup.init(...flags);
    await setup.start();
    const writes = new AcknowledgedWrites(setup.connect());

    for (let count = 0; count < SWITCH_OVERS; count += 1) {
      const old = await setup.untilSettled();
      await writes.untilServed();

      const { code, output } = await setup.run(old, STEP_DOWN);

      expect(code, output).toBe(0);
      const successor = await setup.untilSettled();
      expect(readFileSync(join(old.data, "redis.conf"), "utf8")).toContain(
        `replicaof ${successor.address} `,
      );
    }

    expect(await writes.findLost()).toEqual([]);
    expect(await setup.wentBack()).toEqual([]);
  },
  200_000 + SWITCH_OVERS * 60_000,
);
