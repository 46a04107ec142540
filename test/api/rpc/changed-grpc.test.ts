import { describe, expect, it } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { type Child, ROOT, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";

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

/** Creates a client and runs `code`, in a process with a changed grpc-js. */
async function createClient(change: readonly string[], extra: object, code = ""): Promise<Child> {
  const options = {
    target,
    tenantId: "acme",
    clientName: "test",
    credentials: "plaintext",
    ...extra,
  };
  const program = `import { createSessionClient } from "@coatcheck/client";
    const client = createSessionClient(${JSON.stringify(options)});
    ${code}
    await client.close();
    console.log("created");`;
  const flags = ["--conditions=@coatcheck/source", PRELOAD, "--input-type=module"];
  const child = startProcess(process.execPath, [...flags, "--eval", program], {
    env: { GRPC_CHANGE: JSON.stringify(change) },
  });
  await child.exited;
  return child;
}

describe("a grpc-js whose private TLS members have changed", () => {
  it.each(CHANGES)("is refused when a client is created: %s", async (...change) => {
    const { stdout, stderr } = await createClient(change, {
      credentials: { rootCertificatesFile: ca.path },
    });

    expect(stdout).toBe("");
    expect(stderr).toContain(`Error: ${MESSAGE}`);
  });

  it("still serves a client without TLS", async () => {
    expect((await createClient(RENAMED_FACTORY, {})).stdout).toBe("created\n");
  });

  it("is refused by the command line", async () => {
    const child = deployment.startChild("server/src/cli/coatcheck.ts", {
      args: ["--target", target, "--ca", ca.path, "sessions", "list", "acme", "ada"],
      nodeArgs: [PRELOAD],
      // A bundle has its own copy of grpc-js.
      fromSource: true,
      env: { GRPC_CHANGE: JSON.stringify(RENAMED_FACTORY) },
    });

    expect((await child.exited).code).not.toBe(0);
    expect(child.stderr).toContain(MESSAGE);
  });
});

describe("a grpc-js that lacks another member", () => {
  it.each(["ChildLoadBalancerHandler", "internalChannel", "tcpConnect"])(
    "still serves a client, also after a dead handshake: %s",
    async (name) => {
      const authority = await deployment.startAuthority();
      const silent = await deployment.startProxy(authority);
      silent.blackhole();
      const { address } = await deployment.startProxy({
        port: (index) => (index === 0 ? silent : authority).port,
      });
      const code = "while (!(await client.create({ deadlineMs: 500 }).catch(() => false)));";

      const { stdout } = await createClient([name, "renamed"], { target: address }, code);

      expect([stdout, silent.acceptedCount]).toEqual(["created\n", 1]);
    },
  );

  it.each([
    "internalChannel",
    "this.subchannelPool",
    "getOrCreateSubchannel",
    "this.resolvingLoadBalancer",
    "updateResolution",
    "this.connector",
    "createSession",
    "this.transport",
    "refcount",
    "resetBackoff",
    "this.session",
    "activeCalls",
  ])("serves calls, and warns once that it lacks %s", async (name) => {
    const { address } = await deployment.startAuthority();
    const code = "await client.ready(); await client.create();";

    const { stdout, stderr } = await createClient([name, `${name}2`], { target: address }, code);

    expect(stdout).toBe("created\n");
    expect(stderr.match(/(?<=grpc-js lacks the private member )\w+/g)).toEqual([
      name.split(".").at(-1),
    ]);
  });

  it("is not reported for the installed grpc-js", async () => {
    const { address } = await deployment.startAuthority();
    const child = await createClient(["", ""], { target: address }, "await client.create();");

    expect([child.stdout, child.stderr]).toEqual(["created\n", ""]);
  });

  it("refuses only subsetSize if that member is the load balancer's", async () => {
    const change = ["ChildLoadBalancerHandler", "renamed"];

    expect((await createClient(change, { subsetSize: 1 })).stderr).toContain(
      "Error: Cannot use subsetSize with this version of @grpc/grpc-js",
    );
  });
});
