import { readFileSync } from "node:fs";

import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import { BinaryWriter } from "@bufbuild/protobuf/wire";
import {
  RevocationServiceClient,
  WatchRevocationsRequest,
  type WatchRevocationsResponse,
} from "@coatcheck/proto";
import { Client, credentials, type ServiceError, status } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { boundStore, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const READINESS = ["", "coatcheck.v1.SessionService", "coatcheck.v1.RevocationService"];

describe("the gRPC health service", () => {
  it("reports SERVING immediately after start-up if the store is reachable", async () => {
    const { address } = await deployment.startAuthority();

    for (const name of [...READINESS, "liveness"]) {
      expect(await health(address, name)).toBe("SERVING");
    }
  });

  it("reports NOT_SERVING only while the store is unreachable, and keeps liveness SERVING (S-47)", async () => {
    let isUnreachable = false;
    const { address } = await deployment.startAuthority({
      createStore: (options) => {
        const store = createMemoryStore(options);
        const { log } = store;
        return {
          ...boundStore(store),
          log: {
            onNotification: (listener) => log.onNotification(listener),
            pull: (...args) =>
              isUnreachable
                ? Promise.reject(new StoreUnavailableError("away", "no"))
                : log.pull(...args),
            pullHistory: (...args) => log.pullHistory(...args),
          },
        };
      },
    });

    isUnreachable = true;
    await eventually(async () => (await health(address, "")) === "NOT_SERVING");
    expect(await health(address, "coatcheck.v1.SessionService")).toBe("NOT_SERVING");
    expect(await health(address, "liveness")).toBe("SERVING");

    isUnreachable = false;
    await eventually(async () => (await health(address, "")) === "SERVING");
  });

  it("returns NOT_FOUND for an unknown service name", async () => {
    const { address } = await deployment.startAuthority();

    await expect(health(address, "nosuch")).rejects.toMatchObject({ code: status.NOT_FOUND });
  });
});

describe("starting an authority", () => {
  it("refuses to listen on a non-loopback address with the memory store", async () => {
    await expect(
      deployment.startAuthority({ listen: { host: "0.0.0.0", port: 0 }, dangerousPlaintext: true }),
    ).rejects.toThrow("with the memory store, only loopback addresses are allowed");
  });

  it("explains that the address is in use if the port is taken", async () => {
    const { port } = await deployment.startAuthority();

    await expect(
      deployment.startAuthority({ listen: { host: "127.0.0.1", port } }),
    ).rejects.toThrow(
      `Cannot listen on 127.0.0.1:${port}: the address is already in use; stop the other process`,
    );
  });

  it("rejects a policy setting that is out of range, and names the policy and the setting", async () => {
    const policies = { mobile: { rotationGraceMs: 600_001 } };

    await expect(deployment.startAuthority({ policies })).rejects.toThrow(
      /"mobile": rotationGraceMs/,
    );
  });
});

describe("draining an authority", () => {
  it("asks watchers to reconnect, and ends all their streams with UNAVAILABLE", async () => {
    const authority = await deployment.startAuthority({ drainReconnectMs: 50 });
    const watch = watchAll(authority.address);
    await eventually(() => watch.messages.length > 0);

    await authority.drain();

    const error = await watch.ended;
    expect(error.code).toBe(status.UNAVAILABLE);
    expect(error.details).toContain("reconnect");
    expect(watch.messages.some(({ body }) => body?.$case === "goaway")).toBe(true);
    expect(authority.stats().watchers).toBe(0);
    watch.close();
  });

  it("completes calls in flight before it stops, and accepts no connection afterwards", async () => {
    const { promise: held, resolve: release }: PromiseWithResolvers<void> = Promise.withResolvers();
    const authority = await deployment.startAuthority({
      drainReconnectMs: 10,
      createStore: wrappedStore({ before: (method) => (method === "create" ? held : undefined) }),
    });
    const { api } = authority;
    const call = api.create();
    await eventually(async () => (await api.stats()).uptime !== undefined);

    const drained = authority.drain();
    release();

    expect((await call).token).not.toBe("");
    await drained;
    const late = deployment.api(authority);
    expect((await failure(late.create({}, { deadline: Date.now() + 500 }))).code).toMatch(
      /UNAVAILABLE|DEADLINE_EXCEEDED/,
    );
  });

  it("finishes even if a client has a health Watch stream open", async () => {
    const authority = await deployment.startAuthority({ drainReconnectMs: 10 });
    const client = new Client(authority.address, credentials.createInsecure());
    const ended = new Promise((resolve) => {
      const path = "/grpc.health.v1.Health/Watch";
      const stream = client.makeServerStreamRequest(path, identity, identity, Buffer.alloc(0));
      stream.on("data", () => undefined);
      stream.on("error", resolve);
    });
    await health(authority.address, "");

    await authority.drain();

    await ended;
    client.close();
  });
});

describe("gRPC server reflection", () => {
  it("is off by default in an in-process authority (S-30)", async () => {
    const { address } = await deployment.startAuthority();

    await expect(reflect(address, { field: 7, text: "" })).rejects.toMatchObject({
      code: status.UNIMPLEMENTED,
    });
  });

  it("lists the services, health included", async () => {
    const { address } = await deployment.startAuthority({ reflection: true });

    const list = await reflect(address, { field: 7, text: "" });

    for (const name of ["SessionService", "RevocationService", "AdminService"]) {
      expect(list.includes(`coatcheck.v1.${name}`)).toBe(true);
    }
    expect(list.includes("grpc.health.v1.Health")).toBe(true);
  });

  it("serves the descriptors that buf generated, including imports and optional fields", async () => {
    const { address } = await deployment.startAuthority({ reflection: true });
    const all = readFileSync(new URL("../../../proto/descriptors.binpb", import.meta.url));

    const reply = await reflect(address, { field: 4, text: "coatcheck.v1.UpdateSessionRequest" });

    const healthFile = await reflect(address, { field: 4, text: "grpc.health.v1.Health" });
    expect(healthFile.includes("StatusesEntry")).toBe(true);
    // A proto3 `optional` field is encoded as a synthetic oneof, here `_expected_version`, which is
    // easily lost when descriptors are converted.
    for (const part of ["_expected_version", "coatcheck/v1/revision.proto"]) {
      expect(reply.includes(part)).toBe(true);
      expect(all.includes(part)).toBe(true);
    }
  });
});

function identity(bytes: Buffer): Buffer {
  return bytes;
}

/** Calls `grpc.health.v1.Health/Check`. Each message has one field, so it is coded by hand. */
async function health(address: string, service: string): Promise<string> {
  const client = new Client(address, credentials.createInsecure());
  const request = Buffer.from(new BinaryWriter().uint32(10).string(service).finish());
  try {
    const reply = await new Promise<Buffer>((resolve, reject) => {
      const path = "/grpc.health.v1.Health/Check";
      client.makeUnaryRequest(path, identity, identity, request, (error, value) => {
        if (error !== null) reject(error);
        else resolve(value ?? Buffer.alloc(0));
      });
    });
    return reply[1] === 1 ? "SERVING" : "NOT_SERVING";
  } finally {
    client.close();
  }
}

/** Sends one request to the reflection service, and returns the encoded response. */
async function reflect(
  address: string,
  { field, text }: { field: number; text: string },
): Promise<Buffer> {
  const client = new Client(address, credentials.createInsecure());
  const request = new BinaryWriter().uint32((field << 3) | 2).string(text);
  try {
    return await new Promise<Buffer>((resolve, reject) => {
      const path = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
      const stream = client.makeBidiStreamRequest(path, identity, identity);
      stream.on("data", resolve);
      stream.on("error", reject);
      stream.end(Buffer.from(request.finish()));
    });
  } finally {
    client.close();
  }
}

interface Watch {
  readonly messages: WatchRevocationsResponse[];
  readonly ended: Promise<ServiceError>;
  close(): void;
}

function watchAll(address: string): Watch {
  const client = new RevocationServiceClient(address, credentials.createInsecure());
  const messages: WatchRevocationsResponse[] = [];
  const stream = client.watchRevocations(WatchRevocationsRequest.create());
  stream.on("data", (message: WatchRevocationsResponse) => messages.push(message));
  const ended = new Promise<ServiceError>((resolve) => {
    stream.on("error", resolve);
  });
  return {
    messages,
    ended,
    close: () => {
      client.close();
    },
  };
}
