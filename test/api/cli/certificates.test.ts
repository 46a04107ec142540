import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import {
  appendFileSync,
  chmodSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { expect, it } from "vitest";

import { docsCodeBlock } from "../../kit/docs/code-blocks.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { testFolder } from "../../kit/process/test-folder.ts";
import { DatedCa, DAY_MS } from "../../kit/tls/dated-ca.ts";

const HOSTS = ["--redis-tls", "--addresses=127.0.0.2,127.0.0.3,127.0.0.4"];

/** The manual of release 89ad1710 issued certificates in this way. */
const OPENSSL_ISSUE = `
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out secrets/old.key
openssl req -new -key secrets/old.key -subj /CN=old -addext keyUsage=critical,digitalSignature \\
  -addext extendedKeyUsage=clientAuth -addext subjectAltName=URI:spiffe://acme/old |
  openssl x509 -req -copy_extensions copy -CA certificates/ca.pem -CAkey secrets/ca.key -days 30 -out certificates/old.pem
openssl x509 -in certificates/ca.pem -key secrets/ca.key -days 30 -out old-ca.pem
cp old-ca.pem certificates/ca.pem`;

async function createSetup(...flags: string[]) {
  const directory = testFolder();
  await runCli(["init", directory, ...flags]);
  function text(path: string): string {
    return readFileSync(join(directory, path), "utf8");
  }
  function sh(script: string): string {
    return execFileSync("sh", ["-ec", script], { cwd: directory, encoding: "utf8", stdio: "pipe" });
  }
  return {
    directory,
    text,
    sh,
    certificate: (path: string) => new X509Certificate(text(path)),
    verify: (path: string, flags = "", ca = "certificates/ca.pem") =>
      sh(`openssl verify -x509_strict -CAfile ${ca} ${flags} ${path}`),
    run: (...args: string[]) => runCli(["certificates", ...args, directory]),
    files: () =>
      readdirSync(directory, { recursive: true, encoding: "utf8" })
        .filter((path) => statSync(join(directory, path)).isFile())
        .map((path) => [path, text(path)]),
  };
}

function daysLeft({ validTo }: X509Certificate): number {
  return Math.round((Date.parse(validTo) - Date.now()) / DAY_MS);
}

it("renews every certificate with its key, names and lifetime, and leaves the young CA", async () => {
  const setup = await createSetup(...HOSTS, "--days=7");
  chmodSync(join(setup.directory, "certificates/login.pem"), 0o640);
  const before = new Map(setup.files().map(([path = "", text = ""]) => [path, text]));

  const { stdout } = await setup.run("renew", "--json");

  const changed = setup
    .files()
    .flatMap(([path = "", text]) => (text === before.get(path) ? [] : path));
  expect(changed).toEqual([...before.keys()].filter((path) => /(?<!ca)\.pem$/.test(path)));
  expect(changed).toHaveLength(10);
  for (const path of changed) {
    const [old, renewed] = [new X509Certificate(before.get(path) ?? ""), setup.certificate(path)];
    expect(setup.verify(path)).toContain("OK");
    expect(renewed.publicKey.equals(old.publicKey)).toBe(true);
    expect([renewed.subjectAltName, renewed.keyUsage]).toEqual([old.subjectAltName, old.keyUsage]);
    expect(daysLeft(renewed)).toBe(7);
  }
  expect(daysLeft(setup.certificate("certificates/ca.pem"))).toBe(3650);
  expect(statSync(join(setup.directory, "certificates/login.pem")).mode & 0o777).toBe(0o640);
  expect(JSON.parse(stdout)).toContainEqual({
    file: join(setup.directory, "host-2/certificates/ca.pem"),
    result: "unchanged",
    expires_at: new Date(setup.certificate("certificates/ca.pem").validTo).toISOString(),
  });
});

it("extends an old CA in every copy, and the old copy accepts the new certificates", async () => {
  const setup = await createSetup(...HOSTS);
  setup.sh(OPENSSL_ISSUE);

  expect((await setup.run("issue", "late")).stderr).toContain("The CA expires first");
  await setup.run("renew", "--days=400");

  const [old, extended] = [
    setup.certificate("old-ca.pem"),
    setup.certificate("certificates/ca.pem"),
  ];
  expect([extended.subject, daysLeft(extended)]).toEqual([old.subject, 3650]);
  expect(setup.text("host-3/certificates/ca.pem")).toBe(setup.text("certificates/ca.pem"));
  const inAYear = `-attime ${Math.round((Date.now() + 365 * DAY_MS) / 1000)}`;
  for (const path of ["certificates/old.pem", "host-1/certificates/redis.pem"]) {
    expect(setup.verify(path, `-purpose sslclient ${inAYear}`)).toContain("OK");
    expect(setup.verify(path, "", "old-ca.pem")).toContain("OK");
  }
  expect(setup.certificate("certificates/old.pem").subjectAltName).toBe("URI:spiffe://acme/old");
});

it("keeps the certificates of another CA, and a key in the same file", async () => {
  const setup = await createSetup();
  const other = new DatedCa();
  const [ca, { cert }] = [other.certificate(), other.issue("DNS:other.test", [-1, 5])];
  setup.sh("cat certificates/edge.pem secrets/edge.key > certificates/both.pem");
  appendFileSync(join(setup.directory, "certificates/ca.pem"), ca);
  writeFileSync(join(setup.directory, "certificates/other.pem"), cert);

  const { stdout } = await setup.run("renew", "--days=5");

  expect(stdout).toMatch(/other\.pem +from another CA/);
  expect(setup.text("certificates/other.pem")).toBe(cert);
  expect(setup.text("certificates/ca.pem")).toContain(ca);
  expect(setup.text("certificates/both.pem")).toContain(setup.text("secrets/edge.key"));
  expect(daysLeft(setup.certificate("certificates/both.pem"))).toBe(5);
});

it("adds a host once, and only to the certificates of the instances and of Redis", async () => {
  const setup = await createSetup(...HOSTS);

  await setup.run("renew", "--host=fd00::9");
  await setup.run("renew", "--host=fd00::9", "--host=127.0.0.2");

  expect(setup.certificate("host-1/certificates/redis.pem").subjectAltName).toBe(
    "IP Address:127.0.0.2, IP Address:FD00:0:0:0:0:0:0:9",
  );
  expect(setup.certificate("host-2/certificates/authority.pem").checkIP("fd00::9")).toBeDefined();
  expect(setup.certificate("certificates/login.pem").subjectAltName).toBe(
    "DNS:login.coatcheck.test",
  );
});

it("issues the manual's certificates for a caller and a server", async () => {
  const setup = await createSetup();

  for (const name of ["billing", "host-4"]) {
    await setup.run(
      ...docsCodeBlock("certificates.md", `issue ${name}`).trim().split(" ").slice(2),
    );
  }

  const caller = "-purpose sslclient -verify_hostname billing.coatcheck.test";
  expect(setup.verify("certificates/billing.pem", caller)).toContain("OK");
  expect(() => setup.verify("certificates/billing.pem", "-purpose sslserver")).toThrow("purpose");
  for (const flags of ["sslserver -verify_ip 10.0.0.4", "sslclient"]) {
    expect(setup.verify("certificates/host-4.pem", `-purpose ${flags}`)).toContain("OK");
  }
  expect(statSync(join(setup.directory, "secrets/billing.key")).mode & 0o77).toBe(0);
});

it("names the cause of an error, and changes nothing", async () => {
  const setup = await createSetup();
  const key = join(setup.directory, "offline.key");
  renameSync(join(setup.directory, "secrets/ca.key"), key);
  writeFileSync(
    join(setup.directory, "certificates/zebra.pem"),
    setup.text("certificates/edge.pem").slice(0, 99),
  );
  const before = setup.files();

  for (const [message, ...args] of [
    [/ca\.key.*ENOENT.*--ca-key/, "renew"],
    [/login\.key: it must be the key/, "renew", `--ca-key=${setup.directory}/secrets/login.key`],
    [/zebra\.pem.*truncated/, "renew", `--ca-key=${key}`],
    [/login\.pem.*already exists.*Nothing was written/, "issue", "login", `--ca-key=${key}`],
    [/lower-case letters/, "issue", "../escape", `--ca-key=${key}`],
  ] as const) {
    const { code, stderr } = await setup.run(...args);
    expect([code === 0, stderr]).toEqual([false, expect.stringMatching(message)]);
  }

  expect(setup.files()).toEqual(before);
});
