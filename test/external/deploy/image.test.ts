import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";

import { SERVER_VERSION } from "#server/base/version.ts";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { parse } from "yaml";

import { deployment } from "../../kit/deployment/vitest.ts";
import { type Child, ROOT, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { REDIS_PROGRAM } from "../../kit/redis/program.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { type ImageConfig, LocalImage } from "./local-image.ts";
import { outputOf } from "./output.ts";

interface ComposeService {
  readonly environment: Readonly<Record<string, string>>;
  readonly healthcheck: { readonly test: readonly string[] };
}

const image = new LocalImage();
let config: ImageConfig;

beforeAll(async () => {
  config = await image.build();
}, 900_000);

afterAll(() => {
  image.remove();
});

it("has a numeric user who owns the journal's mount point, and exposes one port", () => {
  expect(config).toMatchObject({ User: "1000:1000", WorkingDir: "/coatcheck/server" });
  expect(config.ExposedPorts).toEqual({ "7443/tcp": {} });
  expect(JSON.stringify(config)).not.toContain("COATCHECK_HEALTH_LISTEN");
  expect(statSync(`${image.root}/var/lib/coatcheck`)).toMatchObject({ uid: 1000, gid: 1000 });
});

it("has the licence and no web framework", () => {
  const modules = readdirSync(`${image.root}/coatcheck/node_modules`);

  expect(readFileSync(`${image.root}/coatcheck/LICENSE`)).toEqual(readFileSync(`${ROOT}LICENSE`));
  expect(modules).toContain("ioredis");
  expect(modules.filter((name) => /express|fastify|hono|nestjs|typescript/.test(name))).toEqual([]);
});

it("has files that every user can read and only root can write, from a private clone", () => {
  const wrong = ["!", "-type", "l", "(", "!", "-perm", "-444", "-o", "-perm", "/022", ")"];
  const closed = ["-type", "d", "!", "-perm", "-111"];
  const search = ["coatcheck", ...wrong, "-o", ...closed, "-o", "!", "-uid", "0"];

  expect(execFileSync("find", search, { cwd: image.root, encoding: "utf8" })).toBe("");
});

it("has coatcheck on the path", async () => {
  expect(await outputOf(image.run(["coatcheck", "--version"]))).toContain(SERVER_VERSION);
});

it("serves with Compose's settings, and passes both health checks", async () => {
  const compose = parse(readFileSync(`${ROOT}docker-compose.yml`, "utf8")) as Record<
    string,
    unknown
  >;
  const { environment, healthcheck } = compose["x-authority"] as ComposeService;
  const redis = await deployment.startRedis();
  const target = `127.0.0.1:${await freePort()}`;
  const flags = environmentFlags({
    ...environment,
    COATCHECK_REDIS_URL: redis.url,
    COATCHECK_LISTEN: target,
    COATCHECK_HEALTH_LISTEN: `127.0.0.1:${await freePort()}`,
    COATCHECK_METRICS_LISTEN: "127.0.0.1:0",
    OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: "",
  });
  await start(config.Cmd, flags).waitForLine(/listens/);

  for (const [, ...command] of [healthcheck.test, config.Healthcheck.Test]) {
    await eventually(() => outputOf(image.run(command, flags)), { intervalMs: 200 });
  }
  const sessions = deployment.sdk(target, { clientName: "login" });
  const { token } = await sessions.create({ subject: "ada" });

  expect(await sessions.validate(token)).toMatchObject({ kind: "valid" });
  expect(existsSync(`${image.root}/var/lib/coatcheck/journal`)).toBe(true);
});

it("runs the systemd unit's command on the files of init, with the manual's permissions", async () => {
  const unit = readFileSync(`${ROOT}deploy/systemd/coatcheck@.service`, "utf8").replaceAll(
    "%i",
    "1",
  );
  const settings = new Map(unit.split("\n").map((line) => line.split("=", 2) as [string, string]));
  const setup = `${image.root}/etc/coatcheck`;
  const [port, healthPort, redisPort] = [await freePort(), await freePort(), await freePort()];
  const ports = [`--ports=${port}`, `--health-ports=${healthPort}`, `--redis-port=${redisPort}`];
  const init = image.run(["coatcheck", "init", "/etc/coatcheck", ...ports], ["--user=0"]);
  expect(await outputOf(init)).toContain("\n  coatcheck serve --env /etc/coatcheck/");
  const page = readFileSync(`${ROOT}docs/operations/systemd.md`, "utf8");
  const [, permissions = ""] = /```sh\ncd \/etc\/coatcheck\n([^`]*)```/.exec(page) ?? [];
  execFileSync("sh", ["-ec", permissions.replaceAll(" coatcheck ", " 1000 ")], { cwd: setup });
  const paths = ["--dir", `${setup}/data/redis`, "--aclfile", `${setup}/secrets/users.acl`];
  const conf = readFileSync(`${setup}/redis.conf`, "utf8").replaceAll(/^(dir|aclfile) .*$/gm, "");
  const redis = deployment.adopt(startProcess(REDIS_PROGRAM, ["-", ...paths], { input: conf }));
  await redis.waitForLine(/Ready to accept/);
  const variables = readFileSync(image.root + String(settings.get("EnvironmentFile")), "utf8");
  const flags = variables.match(/^\w+=.*/gm)?.map((line) => `--env=${line}`) ?? [];

  const authority = start(settings.get("ExecStart")?.split(" ") ?? [], flags);
  await authority.waitForLine(/listens/);

  await eventually(async () => (await fetch(`http://127.0.0.1:${healthPort}/readyz`)).ok);
  const create = ["sessions", "create", "--env=/etc/coatcheck/login.env", "acme", "ada"];
  expect((await image.run(["coatcheck", ...create], ["--user=0"]).exited).code).toBe(0);
  expect(authority.stderr).not.toContain("delegation");
  expect(variables).toContain(`JOURNAL_DIR=${String(settings.get("ReadWritePaths")?.slice(1))}\n`);
  await expect(
    outputOf(image.run(["sh", "-c", "read -r line < /etc/coatcheck/secrets/ca.key"])),
  ).rejects.toThrow("Permission denied");
});

it("serves the console's scripts and styles", async () => {
  const [link] = await start(["coatcheck", "console", "--demo"], []).waitForLine(/http:\S+/);

  for (const path of ["/page/main.js", "/lib/preact.js", "/lib/pico.css"]) {
    expect((await fetch(new URL(path, link))).status, path).toBe(200);
  }
});

function environmentFlags(variables: Readonly<Record<string, string>>): string[] {
  return Object.entries(variables).map(([name, value]) => `--env=${name}=${value}`);
}

/** Starts a server that stops with the test. buildah passes SIGTERM on. */
function start(command: readonly string[], flags: readonly string[]): Child {
  const child = image.run(command, flags);
  onTestFinished(async () => {
    await child.kill("SIGTERM");
  });
  return child;
}
