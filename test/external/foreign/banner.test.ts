import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { codeBlocksOf } from "../../kit/docs/code-blocks.ts";
import { startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { pathWithGhz } from "../../kit/process/ghz.ts";

/*
 * The call that `npm start` prints, as a newcomer runs it: copied whole into a
 * shell, in the folder where they cloned the repository.
 */

describe("the grpcurl call of the banner", () => {
  it.for([
    { schema: "the .proto files", env: { COATCHECK_REFLECTION: "0" } },
    { schema: "reflection", env: {} },
  ])("creates a session, with $schema", async ({ env }) => {
    const authority = deployment.startChild("server/src/main.ts", {
      fromSource: true,
      env: {
        COATCHECK_LISTEN: `127.0.0.1:${await freePort()}`,
        ...env,
      },
    });
    await authority.waitForLine(/^import /);
    const call = /^grpcurl [\s\S]*?CreateSession$/m.exec(authority.stdout)?.[0] ?? "";

    const shell = startProcess("sh", ["-c", call]);
    const { code } = await shell.exited;

    expect(code, shell.stderr).toBe(0);
    expect(JSON.parse(shell.stdout)).toMatchObject({
      session: { subject: "alice", state: "SESSION_STATE_ACTIVE" },
      token: expect.stringMatching(/^cc1_[0-9A-Za-z]{73}$/) as string,
    });
  });
});

describe("the ghz command of the README", () => {
  // Built during collection, so that a slow build does not time the test out.
  const env = { PATH: pathWithGhz() };

  it("gets only OK responses from an authority with default settings", async () => {
    const address = `127.0.0.1:${await freePort()}`;
    const authority = deployment.startChild("server/src/main.ts", {
      env: { COATCHECK_LISTEN: address },
    });
    await authority.waitForLine(/listens on/);
    const command = codeBlocksOf("README.md").find(({ marker }) => marker === "ghz")?.code ?? "";
    expect(command).toContain("127.0.0.1:7443");

    const shell = startProcess("sh", ["-c", command.replace("127.0.0.1:7443", address)], { env });
    const { code } = await shell.exited;

    expect(code, shell.stderr).toBe(0);
    expect(shell.stdout).toMatch(/\[OK\]\s+1000 responses/);
  });
});
