// Every layer throws values that contain a canary, which must appear neither on the wire nor in the
// log (S-44, INC-10).

import type { Authority } from "#server/authority/create-authority.ts";
import type { Store } from "#server/store/store.ts";
import { createLog } from "#server/telemetry/logging.ts";
import {
  GetStatsRequest,
  ListWatchersRequest,
  RotationTrigger,
  SessionServiceService,
  WatchRevocationsRequest,
} from "@coatcheck/proto";
import { Client, credentials, type ServiceError } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { type SessionApi, invoke } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { storeUnderTest } from "../../kit/store/wrapped-store.ts";
import { scrape } from "../../kit/telemetry/prometheus.ts";

const CANARY = "canary-10.0.0.7:6379";

type Layer = "sessions" | "log" | "audit" | "store";

let authority: Authority;
let api: SessionApi;
let logged = "";

/** A store that works until `break` is called, and then throws the canary from one layer. */
async function start(): Promise<{ break: (layer: Layer, thrown: unknown) => void }> {
  logged = "";
  let broken: { readonly layer: Layer; readonly thrown: unknown } | undefined;
  function guard<T extends object>(layer: Layer, target: T): T {
    return new Proxy(target, {
      get: (object, name) => {
        const value: unknown = Reflect.get(object, name, object);
        if (typeof value !== "function") return value;
        // Lifecycle methods and subscriptions keep working, so that the test can end.
        if (name === "close" || name === "onNotification") return value.bind(object) as unknown;
        return (...parts: unknown[]): unknown => {
          if (broken?.layer === layer) throw broken.thrown;
          return Reflect.apply(value, object, parts);
        };
      },
    });
  }
  authority = await deployment.startAuthority({
    metricsListen: { host: "127.0.0.1", port: 0 },
    log: createLog("debug", { write: (line) => void (logged += line) }),
    createStore: (options): Store => {
      const store = storeUnderTest.create(options);
      const parts = {
        sessions: guard("sessions", store.sessions),
        log: guard("log", store.log),
        audit: guard("audit", store.audit),
      };
      const whole = guard("store", store);
      return new Proxy(whole, {
        get: (object, name): unknown =>
          name === "sessions" || name === "log" || name === "audit"
            ? parts[name]
            : Reflect.get(object, name),
      });
    },
  });
  api = deployment.api(authority);
  return {
    break: (layer, thrown) => {
      broken = { layer, thrown };
    },
  };
}

/** Calls every RPC that uses the store, and returns each response or failure as a string. */
async function callEverything(token: string, sessionId: string): Promise<string[]> {
  const calls: (() => Promise<unknown>)[] = [
    () => api.create({ subject: "bob" }),
    () => api.validate(token),
    () => api.batch([{ token }]),
    () =>
      api.touch([{ sessionId, tokenSha256: Buffer.alloc(32), idleFor: { seconds: 1n, nanos: 0 } }]),
    () => api.get(sessionId),
    () => api.list(),
    () => api.update({ sessionId, set: new Map([["a", "b"]]) }),
    () => api.rotate({ token, trigger: RotationTrigger.PERIODIC }),
    () => api.rotate({ token, trigger: RotationTrigger.LOGIN, bindSubject: "carol" }),
    () => api.revoke({ target: { $case: "sessionId", value: sessionId } }),
    () => api.revokeSubject(),
    () => api.revokeSubject({ scope: { $case: "deviceId", value: "d" } }),
    () => api.sync(),
    () => watch(),
    () => invoke(api.admin.getStats.bind(api.admin), GetStatsRequest.create()),
    () => invoke(api.admin.listWatchers.bind(api.admin), ListWatchersRequest.create()),
  ];
  const results: string[] = [];
  for (const call of calls) results.push(await call().then(responseText, errorText));
  return results;
}

const LAYERS: readonly (readonly [layer: Layer, failuresMin: number])[] = [
  ["sessions", 11],
  ["log", 2],
  ["audit", 0],
  ["store", 0],
];

const THROWN: readonly (readonly [name: string, thrown: unknown])[] = [
  ["an Error", new Error(CANARY)],
  ["a RangeError with a cause", new RangeError(CANARY, { cause: new Error(CANARY) })],
  ["an error with fields", Object.assign(new Error("x"), { command: { args: [CANARY] } })],
  ["an error with a name", Object.assign(new Error("x"), { name: CANARY })],
  ["a text", CANARY],
  ["an object", { message: CANARY, code: 3, details: CANARY }],
];

describe.each(LAYERS)("a value that the layer %s throws", (layer, failuresMin) => {
  it.each(THROWN)("is not disclosed if it is %s", async (_name, thrown) => {
    const store = await start();
    const { token, session } = await api.create();

    store.break(layer, thrown);
    const results = await callEverything(token, session?.sessionId ?? "");
    const metrics = await scrape(authority.metricsAddress ?? "");

    expect(results.filter((text) => text.startsWith("failed")).length).toBeGreaterThanOrEqual(
      failuresMin,
    );
    expect(results.join("\n")).not.toContain(CANARY);
    expect(metrics.text).not.toContain(CANARY);
    expect(logged).not.toContain(CANARY);
  });
});

describe("an undecodable request", () => {
  it("is rejected without echoing its content", async () => {
    await start();
    const { token } = await api.create();

    const results = await Promise.all(
      [
        Buffer.from(token),
        Buffer.concat([Buffer.from([0x12, 0xff, 0x7f]), Buffer.from(token)]),
        Buffer.concat([Buffer.from([0x12, 0x4d]), Buffer.from(token), Buffer.from([0x0f])]),
      ].map(sendRaw),
    );

    expect(results.every((text) => text.startsWith("failed"))).toBe(true);
    expect(results.join("\n")).not.toContain(token.slice(28, 71));
    expect(logged).not.toContain(token.slice(28, 71));
  });
});

describe("an uncaught error", () => {
  it.each([
    ["an error", "throw new Error(process.env.CANARY)"],
    ["a rejection", "Promise.reject(new Error(process.env.CANARY))"],
    ["an error with a name", "throw Object.assign(new Error('x'), { name: process.env.CANARY })"],
    ["no error", "throw process.env.CANARY"],
  ])("ends the process with code 1 and is not printed if it is %s", async (_name, statement) => {
    await start();
    const preload = `process.once("SIGUSR2", () => { ${statement}; });`;
    const { child } = await deployment.startAuthorityProcess({
      env: { COATCHECK_LOG_LEVEL: "debug", CANARY },
      nodeArgs: [`--import=data:text/javascript,${encodeURIComponent(preload)}`],
    });

    const { code } = await child.kill("SIGUSR2");

    expect(code).toBe(1);
    expect(child.stderr).toContain("stopping: an error was not caught");
    expect(child.stdout + child.stderr).not.toContain(CANARY);
  });
});

async function watch(): Promise<never> {
  return await new Promise<never>((_resolve, reject) => {
    const stream = api.revocations.watchRevocations(
      WatchRevocationsRequest.create({ clientName: "test" }),
    );
    stream.on("error", reject);
    stream.once("data", () => {
      stream.cancel();
    });
  });
}

async function sendRaw(bytes: Buffer): Promise<string> {
  const client = new Client(authority.address, credentials.createInsecure());
  try {
    return await new Promise<string>((resolve) => {
      client.makeUnaryRequest(
        SessionServiceService.validateSession.path,
        (value: Buffer) => value,
        (value) => value,
        bytes,
        (error, reply) => {
          resolve(error === null ? responseText(reply) : errorText(error));
        },
      );
    });
  } finally {
    client.close();
  }
}

function responseText(response: unknown): string {
  const text = JSON.stringify(response, (_key, value: unknown) =>
    typeof value === "bigint" ? String(value) : value,
  );
  // A batch item fails individually, inside a successful response.
  return text.includes('"status"') ? `failed ${text}` : text;
}

function errorText(error: unknown): string {
  const { details, metadata, code } = error as ServiceError;
  const trailers = metadata
    .get("grpc-status-details-bin")
    .map((each) => Buffer.from(each).toString("latin1"));
  return ["failed", code, details, JSON.stringify(metadata.getMap()), ...trailers].join(" ");
}
