import { describe, expect, it } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.js";
import { type Child, ROOT, startProcess } from "../../kit/process/child.js";
import { freePort } from "../../kit/process/free-port.js";

const MESSAGE = "Cannot use TLS with this version of @grpc/grpc-js";
const PRELOAD = `--import=${ROOT}test/api/rpc/changed-grpc.mjs`;

/** Changes after which grpc-js itself still works. */
const RENAMED_FACTORY = ["_createSecureConnector", "_createConnector"];
const CHANGES = [
  RENAMED_FACTORY,
  ["_equals", "_isSame"],
  ["this.connectionOptions", "this.tlsOptions"],
  ["connectionOptions.host = remoteHost", ""],
  ["waitForReady", "untilReady"],
];

const ca = suiteDeployment().certificateAuthority();
const target = `127.0.0.1:${await freePort()}`;

/** Creates a client, which does not connect yet, in a process with a changed grpc-js. */
async function createClient(change: readonly string[], credentials: unknown): Promise<Child> {
  const options = { target, tenantId: "acme", clientName: "test", credentials };
  const program = `import { createSessionClient } from "@coatcheck/client";
    await createSessionClient(${JSON.stringify(options)}).close();
    console.log("created");`;
  const flags = ["--conditions=@coatcheck/source", "--import=tsx", PRELOAD, "--input-type=module"];
  const child = startProcess(process.execPath, [...flags, "--eval", program], {
    env: { GRPC_CHANGE: JSON.stringify(change) },
  });
  await child.exited;
  return child;
}

describe("a grpc-js whose private TLS members have changed", () => {
  it.each(CHANGES)("is refused when a client is created: %s", async (...change) => {
    const { stdout, stderr } = await createClient(change, { rootCertificatesFile: ca.path });

    expect(stdout).toBe("");
    expect(stderr).toContain(`Error: ${MESSAGE}`);
  });

  it("still serves a client without TLS", async () => {
    expect((await createClient(RENAMED_FACTORY, "plaintext")).stdout).toBe("created\n");
  });

  it("is refused by the command line", async () => {
    const child = deployment.startChild("server/src/cli/coatcheck.ts", {
      args: ["--target", target, "--ca", ca.path, "sessions", "list", "acme", "ada"],
      nodeArgs: [PRELOAD],
      env: { GRPC_CHANGE: JSON.stringify(RENAMED_FACTORY) },
    });

    expect((await child.exited).code).not.toBe(0);
    expect(child.stderr).toContain(MESSAGE);
  });
});
