// Logging in to Sentinels, and naming the cause if they give no primary.

import { beforeAll, describe, expect, it } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import {
  allowImport,
  connectionsTo,
  type RedisAccess,
  runDoctor,
  runImporter,
  startStore,
  untilLogged,
  untilServing,
} from "../../kit/redis/clients.ts";
import { passwordOf, type SampleNode, SampleRedis } from "../../kit/redis/samples.ts";
import { eventually } from "../../kit/time/eventually.ts";

const PASSWORD = passwordOf("coatcheck");
const SESSION_ID = "a-session-of-the-old-store";
const LOOKUP_ACL = "-@all +sentinel|get-master-addr-by-name";

/** The users of each Sentinel, if they differ from the sample's. */
const USERS = {
  sample: undefined,
  open: [],
  requirepass: [`requirepass ${PASSWORD}`],
  own: [
    "user default off",
    `user coatcheck on >own ${LOOKUP_ACL}`,
    `user watcher on >own ${LOOKUP_ACL}`,
  ],
  closed: ["user default on nopass -@all", `user coatcheck on >${PASSWORD} -@all`],
} as const;

type Kind = keyof typeof USERS;

const redis = suiteDeployment().use(new SampleRedis());
let primary: SampleNode;
let ownPath: string;
const sentinels = new Map<string, SampleNode>();

beforeAll(async () => {
  primary = await redis.startNode();
  await allowImport(primary.admin);
  await primary.admin.set(`sess:${SESSION_ID}`, '{"cookie":{},"userId":"ada"}', "EX", 3_600);
  ownPath = redis.write("own", "own\n");
  for (const [kind, users] of Object.entries(USERS)) {
    sentinels.set(kind, await redis.startSentinel(primary, { ...(users && { users }) }));
  }
});

function setupFor(port: number | undefined, name = "main"): RedisAccess {
  return {
    url: `redis+sentinel://coatcheck:@127.0.0.1:${String(port)}/${name}`,
    passwordPath: redis.write("password", PASSWORD),
  };
}

function accessVia(kind: Kind, name?: string): RedisAccess {
  return setupFor(sentinels.get(kind)?.port, name);
}

describe("the authority, the doctor and the importer", () => {
  it.each<[string, () => RedisAccess]>([
    ["the same user and password as Redis", () => accessVia("sample")],
    ["no password and no such user", () => accessVia("open")],
    ["the Redis password as requirepass", () => accessVia("requirepass")],
    ["its own password", () => ({ ...accessVia("own"), sentinelPasswordPath: ownPath })],
    [
      "its own user",
      () => ({ ...accessVia("own"), sentinelUser: "watcher", sentinelPasswordPath: ownPath }),
    ],
  ])("reach Redis through a Sentinel with %s", async (_, setup) => {
    await untilServing((await startStore(setup())).store);

    expect(await runDoctor(setup())).toContainEqual(expect.objectContaining({ check: "role" }));
    expect(await runImporter(setup())).toEqual([SESSION_ID]);
  });

  it.each<[string, string, () => RedisAccess | Promise<RedisAccess>]>([
    ["NO_PRIMARY", "do not know the primary", () => accessVia("sample", "mian")],
    ["NO_SENTINEL", "none of the Sentinels", async () => setupFor(await freePort())],
    ["NOT_SENTINEL", "is not a Sentinel", () => setupFor(primary.port)],
    ["SENTINEL_WRONGPASS", "a Sentinel rejected", () => accessVia("own")],
    ["SENTINEL_NOPERM", "a Sentinel does not allow", () => accessVia("closed")],
    [
      "SENTINEL_NOAUTH",
      "a Sentinel requires a password",
      () => ({ url: accessVia("sample").url.replace("coatcheck:@", "") }),
    ],
  ])("report %s", async (reason, words, makeSetup) => {
    const setup = await makeSetup();
    const { log } = await startStore(setup);

    expect(await untilLogged(log, reason)).toContain(words);
    await expect(runDoctor(setup)).rejects.toThrow(new RegExp(`${reason}.*${words}`));
    await expect(runImporter(setup)).rejects.toThrow(new RegExp(`${reason}.*${words}`));
  });
});

describe("a URL without +sentinel that points to a Sentinel", () => {
  it.each([
    ["sample", `coatcheck:${PASSWORD}@`],
    ["open", ""],
  ])("makes the doctor and the log suggest a Sentinel URL (%s)", async (kind, login) => {
    const setup = { url: `redis://${login}127.0.0.1:${String(sentinels.get(kind)?.port)}` };
    const advice = /is a Sentinel.*redis\+sentinel:\/\/host:port\/name/;

    const details = (await runDoctor(setup)).map(({ detail }) => detail).join("\n");
    const { log } = await startStore(setup);

    expect(details).toMatch(advice);
    expect(details).not.toContain("does not support");
    await eventually(() => log.entries.some(({ message }) => advice.test(message)));
  });
});

describe("the authority", () => {
  it("uses a Sentinel password that was corrected in its file", async () => {
    const sentinelPasswordPath = redis.write("corrected", "wrong");
    const { store, log } = await startStore({ ...accessVia("own"), sentinelPasswordPath });
    await untilLogged(log, "SENTINEL_WRONGPASS");

    redis.write("corrected", "own");

    expect(await untilServing(store)).toHaveLength(16);
  });

  it("closes its connections to the Sentinels when it stops", async () => {
    const { admin, port } = await redis.startSentinel(primary);
    const { store } = await startStore(setupFor(port));
    await untilServing(store);
    expect(await connectionsTo(admin)).not.toEqual([]);

    await store.close();

    await eventually(async () => (await connectionsTo(admin)).length === 0);
  });
});

describe("the command line", () => {
  it("ends the doctor with the cause if the primary's name is misspelt", async () => {
    const { url, passwordPath = "" } = accessVia("own", "mian");

    const run = await runCli(["doctor"], {
      COATCHECK_REDIS_URL: url,
      COATCHECK_REDIS_PASSWORD_FILE: passwordPath,
      COATCHECK_REDIS_SENTINEL_USER: "watcher",
      COATCHECK_REDIS_SENTINEL_PASSWORD_FILE: ownPath,
    });

    expect(run).toMatchObject({ code: 3, stdout: "" });
    expect(run.stderr).toMatch(/^Cannot reach Redis \(NO_PRIMARY\): [^\n]+\n$/);
  });

  it("imports with a Sentinel login from flags, and names those flags without it", async () => {
    const authority = await deployment.startAuthority();
    const { url, passwordPath = "" } = accessVia("own");
    const args = ["import", "acme", "--from", url, "--from-password-file", passwordPath];
    args.push("--format", "connect-redis", "--map", "subject=userId");
    const login = ["--from-sentinel-user", "watcher", "--from-sentinel-password-file", ownPath];
    const env = { COATCHECK_TARGET: authority.address };

    const refused = await runCli(args, env);
    const accepted = await runCli([...args, ...login], env);

    expect(refused.code).toBe(3);
    expect(refused.stderr).toContain("--from-sentinel-user and --from-sentinel-password-file");
    expect(accepted.code, accepted.stdout).toBe(0);
  });
});
