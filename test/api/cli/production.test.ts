import { readdirSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";

import { SessionServiceService } from "@coatcheck/proto";
import { Client, credentials, Metadata, type ServiceError, status } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import type { Child } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { testFolder } from "../../kit/process/test-folder.ts";
import { eventually } from "../../kit/time/eventually.ts";

// Debugging features also help an attacker, so they are off by default (S-30).

async function start(
  env: Record<string, string> = {},
  host = "127.0.0.1",
): Promise<{ child: Child; client: Client }> {
  const port = await freePort();
  const address = `127.0.0.1:${port}`;
  const child = deployment.startChild("server/src/main.ts", {
    env: { COATCHECK_LISTEN: `${host}:${port}`, ...env },
  });
  await child.waitForLine(/listens on/);
  const client = deployment.use(new Client(address, credentials.createInsecure()));
  return { child, client };
}

/** Calls a method with an empty message, and returns the name of the gRPC status. */
async function statusOf(client: Client, path: string): Promise<string> {
  const options = { deadline: Date.now() + 20_000 };
  return await new Promise((resolve) => {
    const call = client.makeBidiStreamRequest(path, identity, identity, new Metadata(), options);
    call.on("data", () => undefined);
    call.on("error", (error: ServiceError) => {
      resolve(status[error.code]);
    });
    call.on("end", () => {
      resolve("OK");
    });
    call.end(Buffer.alloc(0));
  });
}

/** Returns the TCP ports on which a process listens, read from /proc. */
function listeningPorts({ pid }: Child): number[] {
  const sockets = new Set(
    readdirSync(`/proc/${pid}/fd`).flatMap((descriptor) => {
      try {
        return [readlinkSync(`/proc/${pid}/fd/${descriptor}`)];
      } catch {
        return [];
      }
    }),
  );
  const LISTEN = "0A";
  return ["tcp", "tcp6"]
    .flatMap((kind) => readFileSync(`/proc/${pid}/net/${kind}`, "utf8").trim().split("\n").slice(1))
    .map((line) => line.trim().split(/\s+/))
    .filter(
      ([, , , state, , , , , , inode]) =>
        state === LISTEN && sockets.has(`socket:[${inode ?? ""}]`),
    )
    .map(([, local = ""]) => Number.parseInt(local.split(":")[1] ?? "", 16));
}

const { listSessions } = SessionServiceService;

describe("an authority process with default settings", () => {
  it("does not serve channelz", async () => {
    const { client } = await start();

    for (const path of [
      "/grpc.channelz.v1.Channelz/GetServers",
      "/grpc.channelz.v1.Channelz/GetTopChannels",
    ]) {
      expect(await statusOf(client, path)).toBe("UNIMPLEMENTED");
    }
    expect(await statusOf(client, listSessions.path)).toBe("INVALID_ARGUMENT");
  });

  it("keeps serving and opens no debugger on SIGUSR1", async () => {
    const { child, client } = await start();
    const ports = listeningPorts(child);

    process.kill(child.pid, "SIGUSR1");
    // These calls also give Node time to open a debugger port, if it were going to.
    for (let call = 0; call < 50; call += 1) {
      expect(await statusOf(client, listSessions.path)).toBe("INVALID_ARGUMENT");
    }

    expect(child.stderr).not.toContain("Debugger");
    expect(ports).toHaveLength(1);
    expect(listeningPorts(child)).toEqual(ports);
  });

  it("differs from a plain Node process, which opens a debugger on SIGUSR1", async () => {
    const child = deployment.startChild("test/api/cli/idle-process.ts");
    await child.waitForLine(/idle/);

    process.kill(child.pid, "SIGUSR1");

    await eventually(() => listeningPorts(child).length === 1 && child.stderr.includes("Debugger"));
  });

  it("shows no secret in its command line (INC-15)", async () => {
    const password = newServiceKey();
    const { child } = await start({
      COATCHECK_REDIS_URL: `redis://:${password}@127.0.0.1:1`,
    });

    expect(readFileSync(`/proc/${child.pid}/cmdline`, "utf8")).not.toContain(password);
    expect(child.stdout + child.stderr).not.toContain(password);
  });
});

function identity(bytes: Buffer): Buffer {
  return bytes;
}

describe("the reflection of an authority process", () => {
  const ON = ["OK", "OK"];
  const OFF = ["UNIMPLEMENTED", "UNIMPLEMENTED"];
  const CALLERS = callersSection([
    { name: "orders", roles: ["validator"], tenants: ["acme"], key: newServiceKey() },
  ]);

  function writeConfiguration(content: object, path = `${testFolder()}/coatcheck.yaml`): string {
    writeFileSync(path, JSON.stringify(content));
    return path;
  }

  async function reflection(client: Client): Promise<string[]> {
    return await Promise.all(
      ["v1", "v1alpha"].map((version) =>
        statusOf(client, `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`),
      ),
    );
  }

  it("is on for a loopback address, until a reload adds callers", async () => {
    const path = writeConfiguration({});
    const { child, client } = await start({ COATCHECK_CONFIG: path });
    expect(await reflection(client)).toEqual(ON);

    writeConfiguration(CALLERS, path);
    await eventually(() => (child.stdout + child.stderr).includes("configuration was reloaded"));

    expect(await reflection(client)).toEqual(OFF);
  });

  it.for([
    ["off with callers", CALLERS, {}, OFF],
    ["on with callers, if set to 1", CALLERS, { COATCHECK_REFLECTION: "1" }, ON],
    ["off without callers, if set to 0", {}, { COATCHECK_REFLECTION: "0" }, OFF],
  ] as const)("is %s", async ([, content, env, expected]) => {
    const { client } = await start({ COATCHECK_CONFIG: writeConfiguration(content), ...env });

    expect(await reflection(client)).toEqual(expected);
  });

  it("is off for any other address", async () => {
    const env = {
      COATCHECK_REDIS_URL: (await deployment.startRedis()).url,
      COATCHECK_DANGEROUS_REDIS: "1",
      COATCHECK_DANGEROUS_PLAINTEXT: "1",
    };
    const { client } = await start(env, "0.0.0.0");

    expect(await reflection(client)).toEqual(OFF);
  });
});
