// A host of `init --addresses` whose Redis disk is full, or has a damaged append-only file.

import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it, onTestFinished } from "vitest";

import { docsCodeBlock } from "../../../kit/docs/code-blocks.ts";
import { REDIS_PROGRAM } from "../../../kit/redis/program.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { FAILOVER } from "../guide-shell.ts";
import { HAS_THREE_HOSTS, type Host, ThreeHosts } from "./three-hosts.ts";

async function writeSetup(): Promise<{ setup: ThreeHosts; first: Host; second: Host }> {
  const setup = new ThreeHosts();
  onTestFinished(() => setup.close());
  await setup.init();
  const [first, second] = setup.hosts as [Host, Host];
  return { setup, first, second };
}

/** Kills a node, and leaves zeros at the end of its append-only file, as a power cut can. */
async function cutPower(setup: ThreeHosts, host: Host): Promise<void> {
  await host.node?.kill();
  const folder = join(host.data, "appendonlydir");
  const file = join(folder, readdirSync(folder).find((name) => name.endsWith(".incr.aof")) ?? "");
  writeFileSync(file, Buffer.concat([readFileSync(file), Buffer.alloc(4_096)]));
  const node = setup.startNode(host);
  await node.exited;
  expect(node.stdout).toContain("Bad file format reading the append only file");
}

describe.runIf(HAS_THREE_HOSTS)("a host's Redis disk", { timeout: 300_000 }, () => {
  it("that is full makes the primary wait before each further fork", async () => {
    const { setup, first, second } = await writeSetup();
    const primary = setup.startNode(first);
    await eventually(() => first.redis.set("filler", randomBytes(1 << 20)));

    const limited = `trap '' XFSZ; ulimit -f 64; exec "$@"`;
    setup.spawn("sh", ["-c", limited, "sh", REDIS_PROGRAM, join(second.data, "redis.conf")]);

    const forksMs = await eventually(() => {
      const forks = [...primary.stdout.matchAll(/^\d+:M (.*) \* Starting BGSAVE for SYNC/gm)];
      return forks.length >= 2 && forks.map(([, time = ""]) => Date.parse(`${time} UTC`));
    });
    // Redis counts its delay of 5 s in whole seconds.
    expect(Number(forksMs[1]) - Number(forksMs[0])).toBeGreaterThanOrEqual(4_000);
  });

  it("with a damaged append-only file is repaired from the primary, as the runbook says", async () => {
    const { setup, first } = await writeSetup();
    await setup.start();
    await first.redis.set("mark", "1");
    expect(await first.redis.wait(2, 60_000)).toBe(2);

    await cutPower(setup, first);
    await eventually(async () => (await setup.primary()) !== first, FAILOVER);
    const block = docsCodeBlock("runbook.md", "mv data/redis-1/appendonlydir");
    expect(await setup.run(first, block.replaceAll(/systemctl .*/g, ""))).toMatchObject({
      code: 0,
    });
    setup.startNode(first);

    expect(await setup.untilSettled()).not.toBe(first);
    expect(await first.redis.get("mark")).toBe("1");
  });

  it("with the only copy is repaired by redis-check-aof, as the runbook says", async () => {
    const { setup, first } = await writeSetup();
    setup.startNode(first);
    await eventually(() => first.redis.set("mark", "1"));

    await cutPower(setup, first);
    const block = docsCodeBlock("runbook.md", "redis-check-aof");
    await setup.run(first, `cd data/redis-1 && yes | { ${block} }`);
    setup.startNode(first);

    expect(await eventually(() => first.redis.get("mark"))).toBe("1");
  });
});
