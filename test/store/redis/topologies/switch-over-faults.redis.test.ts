// How `host.sh step-down` ends if it is killed, is late or lacks a permission. The tests share one setup.

import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";

import { eventually } from "../../../kit/time/eventually.ts";
import { AcknowledgedWrites } from "./acknowledged-writes.ts";
import { HAS_THREE_HOSTS, type Host, on, STEP_DOWN, ThreeHosts } from "./three-hosts.ts";

const [PAUSE, FAILOVER] = ["CLIENT PAUSE 4000 WRITE", "SENTINEL FAILOVER"];
const SWITCH_OVER = [PAUSE, FAILOVER, "REPLICAOF", "CLIENT UNPAUSE", "CONFIG REWRITE"];
const TIMEOUT_MS = 300_000;

describe.runIf(HAS_THREE_HOSTS)("step-down", { timeout: TIMEOUT_MS }, () => {
  let setup: ThreeHosts;
  let primary: Host;

  beforeAll(async () => {
    setup = new ThreeHosts();
    await setup.init();
    await setup.start();
  }, TIMEOUT_MS);
  beforeEach(async () => {
    primary = await setup.untilSettled();
  }, TIMEOUT_MS);
  afterAll(() => setup.close());

  it.each([PAUSE, `${FAILOVER} main`])("loses nothing if it is killed after %s", async (step) => {
    const writes = new AcknowledgedWrites(setup.connect());
    await writes.untilServed();

    const { code } = await setup.run(primary, STEP_DOWN, { after: on(step, "kill -9 -$GROUP") });

    expect(code).toBeNull();
    if (step !== PAUSE) await eventually(async () => (await setup.primary()) !== primary);
    expect(await writes.findLost()).toEqual([]);
    expect((await setup.untilSettled()) === primary).toBe(step === PAUSE);
  });

  it("finishes the switch-over after Ctrl-C", async () => {
    const after = on(`${FAILOVER} main`, "kill -INT -$GROUP");

    expect(await setup.run(primary, STEP_DOWN, { after })).toMatchObject({ steps: SWITCH_OVER });
  });

  it("does not extend the pause for a late promotion, and warns of it", async () => {
    // The hook itself is in the process group of `timeout`, so it goes on.
    const freeze = "kill -STOP -$GROUP; (sleep 4; kill -CONT -$GROUP) >/dev/null 2>&1 & :";

    const run = await setup.run(primary, STEP_DOWN, { after: on(`${FAILOVER} main`, freeze) });

    expect(run.steps).toEqual(SWITCH_OVER);
    expect(run.output).toContain("the failover ended after the pause");
    expect(run.code).toBe(0);
  });

  it("lets a replica's host stop without the permissions to pause", async () => {
    const replica = setup.hosts.find((host) => host !== primary) ?? primary;
    await replica.redis.acl("SETUSER", "sentinel", "-client|pause", "-client|unpause");

    const run = await setup.run(replica, STEP_DOWN);
    await replica.redis.acl("LOAD");

    expect(run).toMatchObject({ code: 0, steps: [] });
  });

  it.each(["pause", "unpause"])(
    "refuses without +client|%s, and prints the grant",
    async (name) => {
      await primary.redis.acl("SETUSER", "sentinel", `-client|${name}`);
      await primary.redis.acl("SAVE");

      const { code, output, steps } = await setup.run(primary, `${STEP_DOWN} && echo rebooting`);

      expect({ code, steps }).toEqual({ code: 1, steps: [] });
      expect(output).not.toContain("rebooting");
      expect(await setup.primary()).toBe(primary);

      const [grant = ""] = /sh host\.sh admin .*/.exec(output) ?? [];
      expect((await setup.run(primary, grant)).output).toContain("Export REDISCLI_AUTH");
      await setup.run(primary, `export REDISCLI_AUTH='${setup.adminPassword}' && ${grant}`);
      await primary.redis.acl("LOAD");
      expect(await primary.redis.acl("DRYRUN", "sentinel", "client", "pause", "0")).toBe("OK");
      expect(await primary.redis.acl("DRYRUN", "sentinel", "client", "unpause")).toBe("OK");
    },
  );
});
