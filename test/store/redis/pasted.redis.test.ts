import { randomUUID } from "node:crypto";

import { afterEach, describe, expect, inject, it } from "vitest";

import { type Child, startChild, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";

// Pastes the commands that `npm start` prints into a shell in the clone. Only the address of Redis
// is replaced.

const running: Child[] = [];

afterEach(async () => {
  // SIGTERM, because npm forwards it to the process that it started. SIGKILL would orphan that one.
  await Promise.all(running.splice(0).map((child) => child.kill("SIGTERM")));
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

function paste(text: string): Child {
  const shell = startProcess("sh", ["-c", text]);
  running.push(shell);
  return shell;
}

/** Extracts the example program from the banner, with the command that runs it. */
function programOf({ stdout }: Child): string {
  return /^node --conditions[\s\S]*?^END$/m.exec(stdout)?.[0] ?? "";
}

function lastCommandOf({ stdout }: Child): string {
  return /^.* npm start$/m.exec(stdout)?.[0] ?? "";
}

// Each test starts several processes, which is slow on a busy machine.
describe("the commands that npm start prints", { timeout: 180_000 }, () => {
  it("create and validate a session in the memory store", async () => {
    const child = await start({});

    const shell = paste(programOf(child));

    expect(await shell.exited, shell.stderr).toMatchObject({ code: 0 });
    expect(shell.stdout).toBe("valid\n");
  });

  it("start an authority on Redis with the same variables", async () => {
    const address = `127.0.0.1:${await freePort()}`;
    const namespace = `${randomUUID().slice(0, 8)}:`;
    const child = await start({
      COATCHECK_LISTEN: address,
      COATCHECK_NAMESPACE: namespace,
      // The test Redis has no persistence.
      COATCHECK_DANGEROUS_REDIS: "1",
    });
    const command = lastCommandOf(child).replace("redis://127.0.0.1:6379", inject("redisUrl"));
    expect(command).toContain(inject("redisUrl"));
    await child.kill("SIGTERM");

    const [line] = await paste(`exec env ${command}`).waitForLine(/listens on .*/);
    const shell = paste(programOf(child));

    expect(line).toContain(`${address}, with sessions in Redis (key prefix ${namespace})`);
    expect(await shell.exited, shell.stderr).toMatchObject({ code: 0 });
    expect(shell.stdout).toBe("valid\n");
  });
});
