// These calls are unauthenticated, because health is the only service that needs no identity.

import type { Authority } from "#server/authority/create-authority.ts";
import { BinaryWriter } from "@bufbuild/protobuf/wire";
import { Client, credentials, Metadata, type ServiceError, status } from "@grpc/grpc-js";
import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { heapBytes } from "../../kit/process/heap-bytes.ts";
import { eventually } from "../../kit/time/eventually.ts";

const SERVING = "0801";
const SERVICE_UNKNOWN = "0803";

let authority: Authority;
let client: Client;

beforeEach(async () => {
  authority = await deployment.startAuthority();
  client = deployment.use(new Client(authority.address, credentials.createInsecure()));
});

function identity(bytes: Buffer): Buffer {
  return bytes;
}

function healthRequest(service: string): Buffer {
  return Buffer.from(new BinaryWriter().uint32(10).string(service).finish());
}

/** Returns a watch's first message in hexadecimal, or its error, and cancels the watch. */
async function watch(service: string, metadata = new Metadata()): Promise<string | ServiceError> {
  const path = "/grpc.health.v1.Health/Watch";
  const call = client.makeServerStreamRequest(
    path,
    identity,
    identity,
    healthRequest(service),
    metadata,
  );
  return await new Promise((resolve) => {
    call.on("data", (message: Buffer) => {
      resolve(message.toString("hex"));
      call.cancel();
    });
    call.on("error", resolve);
  });
}

async function check(service: string, metadata = new Metadata()): Promise<string | ServiceError> {
  const path = "/grpc.health.v1.Health/Check";
  return await new Promise((resolve) => {
    client.makeUnaryRequest(
      path,
      identity,
      identity,
      healthRequest(service),
      metadata,
      (error, message) => {
        resolve(error ?? message?.toString("hex") ?? "");
      },
    );
  });
}

describe("health", () => {
  it("is sent to a watcher immediately and on every change", async () => {
    const statuses: string[] = [];
    const path = "/grpc.health.v1.Health/Watch";
    const call = client.makeServerStreamRequest(path, identity, identity, healthRequest(""));
    call.on("data", (message: Buffer) => statuses.push(message.toString("hex")));
    call.on("error", () => undefined);
    await eventually(() => statuses.length === 1);

    const drained = authority.drain();
    await eventually(() => statuses.length === 2);
    call.cancel();
    await drained;

    expect(statuses).toEqual([SERVING, "0802"]);
  });

  it("of an unknown service is SERVICE_UNKNOWN in a watch and NOT_FOUND in a check", async () => {
    expect(await watch("nosuch")).toBe(SERVICE_UNKNOWN);
    expect(await watch("liveness")).toBe(SERVING);
    expect(await check("nosuch")).toMatchObject({ code: status.NOT_FOUND });
  });

  it("does not retain the service names that peers watch (S-40)", async () => {
    async function flood(round: number): Promise<void> {
      for (let batch = 0; batch < 20; batch += 1) {
        const names = Array.from({ length: 50 }, (_, at) => `${round}-${batch}-${at}`);
        await Promise.all(names.map((name) => watch(name.padEnd(128, "x"))));
      }
    }
    await flood(0);
    const before = await heapBytes();

    for (let round = 1; round <= 12; round += 1) await flood(round);

    // Retaining a set and a name for each of 12,000 watches would take 4.5 MB.
    expect((await heapBytes()) - before).toBeLessThan(2_500_000);
  });

  it("rejects impossible service names, and 8 kB of metadata (S-40)", async () => {
    const metadata = new Metadata();
    metadata.set("x-large", "x".repeat(9000));

    expect(await watch("x".repeat(129))).toMatchObject({ code: status.INVALID_ARGUMENT });
    expect(await watch("", metadata)).toMatchObject({ code: status.RESOURCE_EXHAUSTED });
    expect(await check("", metadata)).toMatchObject({ code: status.RESOURCE_EXHAUSTED });
    expect(await check("")).toBe(SERVING);
  });
});
