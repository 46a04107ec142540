// Many clients with mutual TLS and default options, each of which makes one call per second.

import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";
import { createSecureContext } from "node:tls";

import { createSessionClient } from "@coatcheck/client";
import {
  omitIpServerName,
  SessionServiceClient,
  ValidateSessionRequest,
  ValidationOutcome,
} from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";

import { invoke } from "../../../test/kit/clients/session-api.ts";
import { runConcurrently } from "../../runner/concurrency.ts";
import { serveCalls } from "./serve-calls.ts";

/** Validates the token of a live session. Resolves with false if the call fails. */
type Validate = (token: string) => Promise<boolean>;

const INTERVAL_MS = 1_000;
/** The SDK's default `deadlineMs`. */
const DEADLINE_MS = 1_000;
const POLL_MS = 20;
const tenantId = "acme";

const [target = "", ...files] = process.argv.slice(2);
const [ca, key, cert] = files.map((file) => readFileSync(file)) as [Buffer, Buffer, Buffer];

/** For each client, whether its latest call succeeded. */
let served: boolean[] = [];
let dials = 0;
subscribe("net.client.socket", () => (dials += 1));

function openSdk(): Validate {
  const sdk = createSessionClient({
    target,
    tenantId,
    clientName: "bench",
    credentials: { rootCertificates: ca, privateKey: key, certificateChain: cert },
  });
  return async (token) => {
    const { kind } = await sdk.validate(token);
    assert(kind === "valid" || kind === "unavailable", `A live session is ${kind}`);
    return kind === "valid";
  };
}

/** Keeps three channels connected, as an SDK does, and calls on the first. */
function openPlain(): Validate {
  const tls = omitIpServerName(credentials.createSsl(ca, key, cert));
  const options = { "grpc.use_local_subchannel_pool": 1, "grpc.enable_http_proxy": 0 };
  const client = new SessionServiceClient(target, tls, options);
  const others = [1, 2].map(() => new SessionServiceClient(target, tls, options));
  function connectAll(): void {
    for (const each of [client, ...others]) each.getChannel().getConnectivityState(true);
  }
  connectAll();
  return async (token) => {
    connectAll();
    const request = ValidateSessionRequest.create({ tenantId, token });
    return await invoke(client.validateSession.bind(client), request, {
      deadline: Date.now() + DEADLINE_MS,
    }).then(
      ({ outcome }) => {
        assert.equal(outcome, ValidationOutcome.VALID);
        return true;
      },
      () => false,
    );
  };
}

/** Uses each token once, so that no call is a cache hit. A wrong result ends the process. */
async function keepCalling(validate: Validate, index: number, tokens: string[]): Promise<void> {
  await sleep((index * INTERVAL_MS) / served.length);
  for (const token of tokens) {
    validate(token).then((isServed) => (served[index] = isServed), fail);
    await sleep(INTERVAL_MS);
  }
  throw new Error("No unused token is left");
}

function fail(error: unknown): never {
  console.error(error);
  process.exit(1);
}

const calls = {
  async start(
    kind: "sdk" | "plain",
    tokens: string[],
    { size, gapMs }: { size: number; gapMs: number },
  ): Promise<void> {
    served = new Array<boolean>(size).fill(false);
    const open = kind === "sdk" ? openSdk : openPlain;
    for (const index of served.keys()) {
      keepCalling(open(), index, tokens).catch(fail);
      if (gapMs > 0) await sleep(gapMs);
    }
  },
  /** The TCP connection attempts so far, including refused ones. */
  dials: () => dials,
  /** Waits until the latest call of every client has succeeded. Returns false on a timeout. */
  async untilServed(timeoutMs: number): Promise<boolean> {
    const endMs = performance.now() + timeoutMs;
    while (served.includes(false) && performance.now() < endMs) await sleep(POLL_MS);
    return !served.includes(false);
  },
  /** Opens HTTP/2 connections, each with a full TLS handshake, and closes them. */
  async handshakes(count: number): Promise<void> {
    const secureContext = createSecureContext({ ca, key, cert });
    await runConcurrently({ count, width: 8 }, async () => {
      const session = connect(`https://${target.replace("ipv4:", "")}`, { secureContext });
      await once(session, "localSettings");
      session.close();
      await once(session, "close");
    });
  },
};
export type CallingFleet = typeof calls;
serveCalls(calls);
