import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, afterEach, beforeAll, describe, expect, inject, it } from "vitest";

import { hashOfKey, newServiceKey } from "../../fixtures/callers.js";
import { TestCa } from "../../fixtures/certificates.js";
import { type Child, startChild, startProcess } from "../../fixtures/child.js";
import { freePort } from "../../fixtures/free-port.js";

// Pastes what `npm start` prints to paste, as it stands, into a shell in the folder of the
// clone. Only the names of the reader's own files and their service key are given.

let ca: TestCa;
let folder = "";
const running: Child[] = [];

beforeAll(() => {
  ca = new TestCa();
  folder = mkdtempSync(join(tmpdir(), "coatcheck it's here-"));
});

afterEach(async () => {
  // A process that npm starts is no child of ours: it ends where npm hands the signal on.
  await Promise.all(running.splice(0).map((child) => child.kill("SIGTERM")));
});

afterAll(() => {
  ca.remove();
  rmSync(folder, { recursive: true });
});

async function start(env: Record<string, string>): Promise<Child> {
  const child = startChild("server/src/main.ts", {
    fromSource: true,
    env: { COATCHECK_LISTEN: `127.0.0.1:${await freePort()}`, ...env },
  });
  running.push(child);
  await child.waitForLine(/npm start/);
  return child;
}

function paste(text: string, env: Record<string, string | undefined> = {}): Child {
  const shell = startProcess("sh", ["-c", text], { env });
  running.push(shell);
  return shell;
}

/** The program that the banner shows, with the command that runs it. */
function programOf({ stdout }: Child): string {
  return /^node --conditions[\s\S]*?^END$/m.exec(stdout)?.[0] ?? "";
}

function lastCommandOf({ stdout }: Child): string {
  return /^.* npm start$/m.exec(stdout)?.[0] ?? "";
}

// Each test starts up to five processes, of which a busy machine takes its time over each.
describe("what npm start prints to paste", { timeout: 180_000 }, () => {
  it("validates a session, on the memory store", async () => {
    const child = await start({});

    const shell = paste(programOf(child));

    expect(await shell.exited, shell.stderr).toMatchObject({ code: 0 });
    expect(shell.stdout).toBe("valid\n");
  });

  it("validates a session over TLS, and starts another replica with TLS and its callers", async () => {
    const key = newServiceKey();
    const { certPath, keyPath } = ca.issue({ names: "IP:127.0.0.1" });
    const configuration = join(folder, "coatcheck.yaml");
    writeFileSync(
      configuration,
      `callers: [{ name: orders, roles: [issuer, validator], tenants: "*", service_key_hashes: ["${hashOfKey(key)}"] }]\n`,
    );
    const child = await start({
      COATCHECK_TLS_CERT: certPath,
      COATCHECK_TLS_KEY: keyPath,
      COATCHECK_CONFIG: configuration,
      COATCHECK_NAMESPACE: `${randomUUID().slice(0, 8)}:`,
      COATCHECK_REDIS_URL: inject("redisUrl"),
      // It keeps nothing on disk.
      COATCHECK_DANGEROUS_REDIS: "1",
    });

    const program = programOf(child).replace("ca.pem", ca.path);
    const shell = paste(program, { SERVICE_KEY: key });
    expect(await shell.exited, shell.stderr).toMatchObject({ code: 0 });
    expect(shell.stdout).toBe("valid\n");

    const replica = paste(`exec env ${lastCommandOf(child)}`);
    await replica.waitForLine(/npm start/);
    expect(replica.stdout).toContain("Only configured callers are served");
    expect(replica.stdout).toContain("rootCertificates");
    const again = paste(programOf(replica).replace("ca.pem", ca.path), { SERVICE_KEY: key });
    expect(await again.exited, again.stderr).toMatchObject({ code: 0 });
    expect(again.stdout).toBe("valid\n");
  });

  it("says that a URL with a password is to be given again, and never shows it", async () => {
    const url = inject("redisUrl").replace("redis://", "redis://default:hunter2-secret@");
    const child = await start({ COATCHECK_REDIS_URL: url, COATCHECK_DANGEROUS_REDIS: "1" });

    const shell = paste(lastCommandOf(child), { COATCHECK_REDIS_URL: undefined });

    expect(child.stdout).not.toContain("hunter2");
    expect(await shell.exited).not.toMatchObject({ code: 0 });
    expect(shell.stderr).toContain("COATCHECK_REDIS_URL");
  });
});
