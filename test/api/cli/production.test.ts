import { readdirSync, readFileSync, readlinkSync } from "node:fs";

import { SessionServiceService } from "@coatcheck/proto";
import { Client, credentials, Metadata, type ServiceError, status } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { newServiceKey } from "../../kit/deployment/callers.js";
import { deployment } from "../../kit/deployment/vitest.js";
import type { Child } from "../../kit/process/child.js";
import { freePort } from "../../kit/process/free-port.js";
import { eventually } from "../../kit/time/eventually.js";

// Debugging features also help an attacker, so they are off by default (S-30).

async function start(env: Record<string, string> = {}): Promise<{ child: Child; client: Client }> {
  const address = `127.0.0.1:${await freePort()}`;
  const child = deployment.startChild("server/src/main.ts", {
    env: { COATCHECK_LISTEN: address, ...env },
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
  it("serves neither reflection nor channelz", async () => {
    const { client } = await start();

    for (const path of [
      "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
      "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
      "/grpc.channelz.v1.Channelz/GetServers",
      "/grpc.channelz.v1.Channelz/GetTopChannels",
    ]) {
      expect(await statusOf(client, path)).toBe("UNIMPLEMENTED");
    }
    expect(await statusOf(client, listSessions.path)).toBe("INVALID_ARGUMENT");
  });

  it("serves reflection if COATCHECK_REFLECTION is set", async () => {
    const { client } = await start({ COATCHECK_REFLECTION: "1" });

    expect(
      await statusOf(client, "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"),
    ).toBe("OK");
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
