// How `host.sh step-down` ends if a Sentinel or a replica is not ready. The tests share one setup.

import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";

import { eventually } from "../../../kit/time/eventually.ts";
import { HAS_THREE_HOSTS, type Host, on, STEP_DOWN, ThreeHosts } from "./three-hosts.ts";

const PAUSE = "CLIENT PAUSE 4000 WRITE";
const [FAILOVER, UNPAUSE, WAIT] = ["SENTINEL FAILOVER", "CLIENT UNPAUSE", "sleep 30"];
const SWITCH_OVER = [PAUSE, FAILOVER, "REPLICAOF", UNPAUSE, "CONFIG REWRITE"];
/** The end of the arguments with which the script checks its permissions. */
const AFTER_THE_DOCTOR = "--user sentinel";
const TIMEOUT_MS = 300_000;

describe.runIf(HAS_THREE_HOSTS)("step-down", { timeout: TIMEOUT_MS }, () => {
  let setup: ThreeHosts;
  let primary: Host;
  let replica: Host;

  beforeAll(async () => {
    setup = new ThreeHosts();
    await setup.init();
    await setup.start();
  }, TIMEOUT_MS);
  beforeEach(async () => {
    primary = await setup.untilSettled();
    replica = setup.hosts.find((host) => host !== primary) ?? primary;
  }, TIMEOUT_MS);
  afterAll(() => setup.close());

  it("leaves a replica's host as it is", async () => {
    expect(await setup.run(replica, STEP_DOWN)).toMatchObject({ code: 0, steps: [] });
  });

  it("lets a replica that is out of sync stop only if its release is older", async () => {
    const [, password = ""] = await replica.redis.config("GET", "masterauth");
    await replica.redis.config("SET", "masterauth", "wrong");
    await replica.redis.client("KILL", "TYPE", "MASTER");
    // external/deploy/redis-upgrade.test.ts uses two real releases.
    const older = on(
      `-h ${replica.address} -p ${replica.redisPort} --user sentinel INFO server`,
      "echo redis_version:6.2.0; exit",
    );
    const atFirstWait = `[ "$*" != 1 ] || kill -9 -$GROUP`;

    const current = await setup.run(replica, STEP_DOWN, { before: atFirstWait });
    const outdated = await setup.run(replica, STEP_DOWN, { before: older });

    await replica.redis.config("SET", "masterauth", password);
    expect(current.code).toBeNull();
    expect(outdated).toMatchObject({ code: 0, steps: [] });
  });

  it("ends each pause if Sentinel refuses, and gives up after three", async () => {
    await primary.sentinel.acl("SETUSER", "sentinel", "-sentinel|failover");

    const { code, output, steps } = await setup.run(primary, STEP_DOWN);

    await primary.sentinel.acl("SETUSER", "sentinel", "+@all");
    const attempt = [PAUSE, FAILOVER, UNPAUSE];
    expect(steps).toEqual([...attempt, WAIT, ...attempt, WAIT, ...attempt]);
    expect(output).toMatch(/Sentinel refused the failover: NOPERM.*Do not stop this host yet/s);
    expect(code).toBe(1);
    expect(await setup.primary()).toBe(primary);
  });

  it("does not take a Sentinel's silence for a primary elsewhere", async () => {
    const mark = `${primary.directory}/silent`;
    const before = [
      on(AFTER_THE_DOCTOR, `touch "${mark}"`),
      on("GET-MASTER-ADDR-BY-NAME main", `[ ! -e "${mark}" ] || exit 1`),
      `[ "$*" != 1 ] || [ ! -e "${mark}" ] || kill -9 -$GROUP`,
    ].join("\n");

    const run = await setup.run(primary, STEP_DOWN, { before });

    expect(run).toMatchObject({ code: 1, steps: [WAIT, WAIT] });
  });

  it("does not pause while Sentinel is in TILT mode", async () => {
    const sentinel = { ...primary, redisPort: primary.sentinelPort };
    const tilt = `${setup.asAdmin(sentinel, "SENTINEL DEBUG tilt-trigger 1")}; sleep 1`;

    const run = await setup.run(primary, STEP_DOWN, { before: on(AFTER_THE_DOCTOR, tilt) });

    await primary.sentinel.call("sentinel", "debug", "tilt-trigger", "2000", "tilt-period", "1");
    await eventually(async () => (await primary.sentinel.info()).includes("sentinel_tilt:0"));
    expect(run).toMatchObject({ code: 1, steps: [WAIT, WAIT] });
    expect(run.output).toContain("in TILT mode");
  });

  it("pauses and fails over only once both replicas have the last write", async () => {
    // Without this, a ping between the promotion and REPLICAOF would sometimes force a full copy.
    await primary.redis.config("SET", "repl-ping-replica-period", "100000");
    const fullCopies = await setup.sumOf("sync_full");
    const lag = [
      setup.asAdmin(replica, "CLIENT PAUSE 20000 WRITE"),
      setup.asAdmin(primary, "INCR lags"),
    ].join("; ");
    // The replica lags before the first try, and from the start of the second one's pause.
    const before = [
      on(AFTER_THE_DOCTOR, lag),
      on(PAUSE, `! mkdir "${primary.directory}/paused" 2>/dev/null || { ${lag}; }`),
      on("30", setup.asAdmin(replica, UNPAUSE)),
    ].join("\n");

    const { code, output, steps } = await setup.run(primary, STEP_DOWN, { before });

    expect(steps, output).toEqual([WAIT, PAUSE, UNPAUSE, WAIT, ...SWITCH_OVER]);
    expect(code).toBe(0);
    expect(await (await setup.untilSettled()).redis.get("lags")).toBe("2");
    expect(await setup.sumOf("sync_full")).toBe(fullCopies);
  });
});
