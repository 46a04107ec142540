import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { createProgram } from "#server/cli/program.ts";
import { beforeAll, describe, expect, it } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { type CliResult, runCli } from "../../kit/process/run-cli.ts";
import { eventually } from "../../kit/time/eventually.ts";

const suite = suiteDeployment();
const folder = suite.folder();

/** Runs a command in this process, and returns the message of its error. */
async function errorOf(...args: string[]): Promise<string> {
  const program = await createProgram();
  for (const command of program.commands)
    command.configureOutput({ writeErr: () => undefined, outputError: () => undefined });
  return await program.parseAsync(args, { from: "user" }).then(() => "accepted", String);
}

describe("coatcheck init", () => {
  const directory = join(folder, "setup");
  let run: CliResult;

  function runInSetup(program: string, ...args: string[]): string {
    return execFileSync(program, args, { cwd: directory, encoding: "utf8", stdio: "pipe" });
  }

  beforeAll(async () => {
    const hosts = ["--host", "Auth.Example.com", "--host", "::ffff:192.0.2.1"];
    const other = await suite.startAuthority();
    const ports = [
      `--ports=${other.port}`,
      `--health-ports=${await freePort()}`,
      `--redis-port=${await freePort()}`,
    ];
    run = await runCli(["init", directory, "--json", "--days", "7", ...hosts, ...ports]);
  });

  it("prints the command for the edge, and warns of a port in use", () => {
    expect(JSON.parse(run.stdout)).toHaveProperty(
      "edge_command",
      expect.stringContaining(` edge ${directory}/edge.yaml --env ${directory}/edge.env`),
    );
    expect(run.stderr).toMatch(/^Port \d+ is in use\..* --ports\.\n$/);
  });

  it("issues strictly valid certificates, each for one purpose", () => {
    function verify(purpose: string, name: string): string {
      const strict = ["verify", "-x509_strict", "-CAfile", "certificates/ca.pem"];
      return runInSetup("openssl", ...strict, "-purpose", purpose, `certificates/${name}.pem`);
    }

    expect(verify("sslserver", "authority")).toContain("OK");
    expect(verify("sslclient", "operator")).toContain("OK");
    expect(() => verify("sslclient", "authority")).toThrow("purpose");
    expect(() => verify("sslserver", "operator")).toThrow("purpose");
  });

  it("adds the given hosts to the authority's certificate, and reports its expiry", () => {
    const cert = new X509Certificate(readFileSync(join(directory, "certificates/authority.pem")));
    const expiry = new Date(cert.validTo);

    expect(cert.checkHost("auth.example.com")).toBeDefined();
    for (const ip of ["127.0.0.1", "::1", "::ffff:192.0.2.1"]) expect(cert.checkIP(ip)).toBe(ip);
    expect(Math.round((expiry.getTime() - Date.now()) / 86_400_000)).toBe(7);
    expect(JSON.parse(run.stdout)).toMatchObject({ certificates_expire_at: expiry.toISOString() });
  });

  it("keeps every secret from git, from other users and from its output", () => {
    runInSetup("git", "init", "--quiet");
    const tracked = runInSetup("git", "ls-files", "--others", "--exclude-standard")
      .trim()
      .split("\n");
    const readable = [...tracked, "secrets/users.acl"]
      .map((path) => runInSetup("cat", path))
      .join("");
    const secrets = readdirSync(join(directory, "secrets")).map((name) => `secrets/${name}`);

    expect(tracked).toContain("coatcheck.yaml");
    expect(tracked.filter((path) => /^(secrets|data)\//.test(path))).toEqual([]);
    expect(readable + run.stdout).not.toContain("PRIVATE KEY");
    for (const user of ["coatcheck", "admin"]) {
      const password = runInSetup("cat", `secrets/redis-${user}.password`).trim();
      expect(readable + run.stdout).not.toContain(password);
    }
    expect(secrets.filter((path) => (statSync(join(directory, path)).mode & 0o77) > 0)).toEqual([]);
  });

  it("writes the caller for load tests only on request", async () => {
    const other = join(folder, "load");

    const { stdout } = await runCli(["init", other, "--json", "--load-test"]);

    expect(JSON.parse(stdout)).toHaveProperty(
      "load_test_command",
      expect.stringContaining(` load-test validate-hot --env ${other}/load-test.env`),
    );
    expect(readFileSync(join(other, "coatcheck.yaml"), "utf8")).toContain(
      'name: load-test\n    roles: [issuer, validator, revoker, auditor]\n    tenants: "*"',
    );
    expect(runInSetup("cat", "coatcheck.yaml") + runInSetup("ls", "-R") + run.stdout).not.toMatch(
      /load.test/,
    );
  });

  it.each([
    [[], 3],
    [["--ports=7001,7002,7003,7004"], 4],
  ])("writes three voters with --voters %j, and none without", async (flags, count) => {
    const other = join(folder, `voters-${count}`);

    await runCli(["init", other, "--voters", ...flags]);

    const settings = readdirSync(other)
      .filter((name) => name.startsWith("authority-"))
      .map((name) => readFileSync(join(other, name), "utf8").match(/^.*VOTE.*$/gm));
    const required = "COATCHECK_REQUIRE_VOTES=1";
    const voters = [0, 1, 2].map((voter) => [`COATCHECK_VOTER=${voter}`, required]);
    expect(settings).toEqual([...voters, [required]].slice(0, count));
    expect(runInSetup("cat", "authority-1.env")).not.toContain("VOTE");
  });

  it("gives each host its own key, and no secret or path that belongs elsewhere", async () => {
    const other = join(folder, "hosts");
    const port = await freePort();
    const flags = ["--addresses=127.0.0.2,127.0.0.3,127.0.0.4", `--ports=${port},${port},${port}`];

    await runCli(["init", other, ...flags]);

    /** Lists the files that contain the text, in the part of the setup that starts with `prefix`. */
    function holders(text: string, prefix = ""): string[] {
      return readdirSync(other, { recursive: true, encoding: "utf8" })
        .filter((path) => path.startsWith(prefix) && statSync(join(other, path)).isFile())
        .filter((path) => readFileSync(join(other, path), "utf8").includes(text));
    }
    for (const path of [...holders("PRIVATE KEY"), "secrets/redis-admin.password"]) {
      expect(holders(readFileSync(join(other, path), "utf8").trim())).toEqual([path]);
    }
    for (const host of ["host-1", "host-2", "host-3"]) {
      expect(holders("PRIVATE KEY", host)).toEqual([`${host}/secrets/authority.key`]);
      const text = runInSetup("cat", ...holders(other, host).map((path) => join(other, path)));
      expect(text.replaceAll(join(other, host), "")).not.toContain(other);
    }
    const withPasswords = [...holders("masterauth"), ...holders("sentinel-pass")];
    expect(withPasswords.map((path) => statSync(join(other, path)).mode & 0o77)).toEqual([
      0, 0, 0, 0, 0, 0,
    ]);
  });

  it.each([
    ["--host=LocalHost --host=[2001:DB8:0::3] --host=auth.test", "auth.test", /^$/],
    ["--host=localhost", "localhost", /^Warning: .*localhost.*loss of that host.*--host/],
  ])("with IPv4 and IPv6 hosts and %s points every caller to %s", async (flags, name, warning) => {
    const other = join(folder, name);
    // Unlike host names, these need a shared name without making init query DNS.
    const addresses = "--addresses=192.0.2.1,192.0.2.2,2001:db8::3";

    const result = await runCli(["init", other, "--json", addresses, ...flags.split(" ")]);

    expect(result.code).toBe(0);
    expect(result.stderr).toMatch(warning);
    expect(JSON.parse(result.stdout)).toMatchObject({ directory: other });
    for (const caller of ["login", "orders", "edge", "operator"]) {
      expect(runInSetup("cat", join(other, `${caller}.env`))).toContain(`=dns:///${name}:7443\n`);
    }
  });

  it("lets instances evict unused sessions, and says which logins qualify", () => {
    expect(runInSetup("cat", "authority-1.env")).toMatch(
      /^#.*Logins without a subject.*\nCOATCHECK_EVICT_UNUSED_SESSIONS_AFTER=15m$/m,
    );
    expect(runInSetup("cat", "login.env")).not.toContain("EVICT");
  });

  it("lets instances evict idle sessions after an hour, and says that this ends carts", () => {
    expect(runInSetup("cat", "authority-1.env")).toMatch(
      /^#.*carts.*\nCOATCHECK_EVICT_IDLE_SESSIONS_AFTER=1h$/m,
    );
  });

  it("refuses to run twice", async () => {
    expect(await errorOf("init", directory)).toMatch(/already contains secrets, data/);
  });

  it.each([
    ["new", "--ports 0", "from 1 to 65535"],
    ["new", "--ports 7443,", "from 1 to 65535"],
    ["new", "--ports 7443,7453", "Port 7453 would be used twice"],
    ["new", "--ports 65535", "--health-ports must list"],
    ["new", "--health-ports 8000", "--health-ports must list"],
    ["new", "--voters --ports 7443,7444", "--voters needs at least 3 instances"],
    ["new", "--sentinel --ports 7443,7444", "must each list three ports"],
    ["new", "--redis-ports 7001,7002,7003,7004", "must each list three ports"],
    ["new", "--sentinel-ports 7001,7002,7379", "Port 7379 would be used twice"],
    ["new", "--sentinel --redis-port 7001", "cannot be used with"],
    ["new", "--addresses 127.0.0.2,127.0.0.3", "three different"],
    ["new", "--addresses 127.0.0.2,127.0.0.3,127.0.0.3", "three different"],
    ["new", "--addresses 127.0.0.2,127.0.0.3,localhost", "Add --host"],
    ["new", "--addresses a.test,b.test,c.test --host *.test --host 10.0.0.1", "Add --host"],
    ["new", "--addresses a.test,b.test,c.test --host d.test --ports 1,2,3", "repeat the port"],
    ["new", "--addresses 10.0.0.1,10.0.0.2,fd00::3", "Add --host"],
    ["new", "--addresses fd00::1,fd00::2,[FD00:0::2]", "three different"],
    ["new", "--addresses fd00::1,fd00::2,::", "three different"],
    ["new", "--addresses 10.0.0.1,10.0.0.2,10.0.0.300", "three different"],
    ["new", "--addresses a.test,b.test,c.test:7443", "without a port"],
    ["new", "--addresses 127.0.0.2,127.0.0.3,0.0.0.0", "three different"],
    ["new", "--addresses 127.0.0.2,127.0.0.3,192.0.2.1", "loopback"],
    ["new", "--host example.com:443", "without a port"],
    ["new", "--days 0", "from 1 to 820"],
    ["new", "--tenant=", "1 to 128 bytes"],
    ["new\nline", "--days 1", "control character"],
    ["back\\slash", "--days 1", "backslash"],
  ])("writes nothing to %j with %s", async (name, flags, message) => {
    expect(await errorOf("init", join(folder, name), ...flags.split(" "))).toContain(message);
    expect(existsSync(join(folder, name))).toBe(false);
  });
});

describe("coatcheck --env", () => {
  const path = join(folder, "test.env");

  it("overrides the environment, and is overridden by an option", async () => {
    const authority = await deployment.startAuthority();
    const closed = `127.0.0.1:${await freePort()}`;
    writeFileSync(path, `\ufeff# A comment\r\n\r\nCOATCHECK_TARGET="${authority.address}"\r\n`);

    const fromFile = await runCli(["stats", "--env", path], { COATCHECK_TARGET: closed });
    const fromOption = await runCli(["--target", closed, "stats", "--env", path]);

    expect([fromFile.code, fromOption.code]).toEqual([0, 3]);
  });

  it("accepts export, and warns of shell syntax with the line number but not the value", async () => {
    const authority = await deployment.startAuthority();
    const shellSyntaxLines = [
      ["A=/hunter2 # note", "comment"],
      ['A="hunter2" # note', "comment"],
      ["A= # hunter2", "comment"],
      ["A=$HOME/hunter2", "$"],
      ['A="${HOME}/hunter2"', "$"],
      ["A=$(cat hunter2)", "$"],
      ["A=`cat hunter2`", "backtick"],
      ["A=~/hunter2", "~"],
      ["A=hunter2; ", "semicolon"],
      ["A=hunter2 \\", "backslash"],
      ["A=my\\ hunter2", "backslash"],
      ['A="hunter2', "quote"],
      ["A=/data/'my hunter2'", "quote"],
      ["export A=hunter2 COATCHECK_NO_AUDIT=1", "one variable"],
      ["A = hunter2", "spaces"],
      ["A= hunter2", "spaces"],
    ];
    const literal = ["A=a#b c~ it's 5$", 'A="a # b;" ', "A='$HOME \\'", "A=C:\\data", "export="];
    const lines = [...shellSyntaxLines.map(([line]) => line), ...literal];
    writeFileSync(path, [...lines, `export COATCHECK_TARGET=${authority.address}`].join("\r\n"));

    const { code, stderr } = await runCli(["stats", "--env", path]);

    expect(code, stderr).toBe(0);
    const warnings = stderr.trimEnd().split("\n");
    expect(warnings).toHaveLength(shellSyntaxLines.length);
    for (const [index, [, word]] of shellSyntaxLines.entries()) {
      expect(warnings[index]?.split(`, line ${index + 1}: `)[1]).toContain(word);
    }
    expect(stderr).not.toContain("hunter2");
  });

  it("keeps the value that it warns of, even if an earlier run has created that path", async () => {
    const auditPath = join(folder, "audit # note");
    writeFileSync(auditPath, "");
    writeFileSync(path, `COATCHECK_LISTEN=127.0.0.1:0\nCOATCHECK_AUDIT_FILE=${auditPath}\n`);
    const child = deployment.startCli(["serve", "--env", path]);
    const [, address = ""] = await child.waitForLine(/listens on (\S+),/);

    await runCli(["sessions", "create", "acme", "ada", "--target", address]);

    await eventually(() => readFileSync(auditPath, "utf8").includes("CreateSession"));
    expect(child.stderr).toMatch(/test\.env.*, line 2: .*comment/);
  });

  it("is refused by serve if the file has only a client's variables", async () => {
    writeFileSync(path, "COATCHECK_TARGET=127.0.0.1:1\nCOATCHECK_CA=ca.pem\n");

    const run = await runCli(["serve", "--env", path], { COATCHECK_LISTEN: "127.0.0.1:0" });

    expect(run.code).toBe(2);
    expect(run.stderr).toContain("only the variables of a client");
  });

  it.each([
    ["serve", "--env-file"],
    ["serve", "--evn"],
    ["doctor", "--env-file"],
  ])("is suggested for %s %s", async (command, option) => {
    writeFileSync(path, "");

    const { code, stderr } = await runCli([command, option, path], {
      COATCHECK_LISTEN: "127.0.0.1:0",
    });

    expect(code).toBe(2);
    expect(stderr).toMatch(/--env[ ?]/);
  });

  it("names a malformed line or a missing file, and shows no secret", async () => {
    writeFileSync(path, "# A comment\nCOATCHECK_SERVICE_KEY: hunter2\n");

    const malformed = await errorOf("--env", path, "config");
    const missing = await errorOf("--env", "COATCHECK_SERVICE_KEY=hunter2", "config");

    expect(malformed).toContain("line 2 must be NAME=value");
    expect(missing).toContain("ENOENT");
    expect(malformed + missing).not.toContain("hunter2");
  });
});

describe("coatcheck sessions create", () => {
  it("prints a valid token for a session with the given device", async () => {
    const authority = await deployment.startAuthority();
    const { api } = authority;
    const flags = "--device d1 --device-name laptop --ip 192.0.2.1 --user-agent curl/8".split(" ");

    const { stdout } = await runCli(["sessions", "create", "acme", "ada", ...flags], {
      COATCHECK_TARGET: authority.address,
    });

    const reply = await api.validate(/^token +(\S+)$/m.exec(stdout)?.[1] ?? "", {
      tenantId: "acme",
    });
    const device = { id: "d1", name: "laptop", ipAddress: "192.0.2.1", userAgent: "curl/8" };
    expect(reply.session).toMatchObject({ subject: "ada", device });
  });

  it("gives up after --wait, and refuses an empty subject", async () => {
    const create = ["--target", `127.0.0.1:${await freePort()}`, "sessions", "create", "acme"];

    expect(await errorOf(...create, "ada", "--wait", "0")).toContain("connection-refused");
    expect(await errorOf(...create, "")).toContain("The subject must not be empty");
  });
});
