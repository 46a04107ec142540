import { readFileSync } from "node:fs";
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";

import { BatchValidateSessionsRequest, ValidationOutcome } from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";

import { grpcMessage } from "../../../test/kit/clients/http2-frames.ts";
import type { SessionApi } from "../../../test/kit/clients/session-api.ts";
import type { Deployment, ProcessOptions } from "../../../test/kit/deployment/deployment.ts";
import { startBuilt } from "../../runner/builds.ts";
import { messageOf } from "../../runner/command.ts";
import type { Bench, Figure } from "../../runner/scenario.ts";
import { cost, latency, text } from "../../runner/statistics.ts";

/** One part of the scenario `server/flood`. */
export interface Flood {
  readonly name: string;
  readonly description: string;
  readonly run: (context: FloodContext) => Promise<CheckedFigure[]>;
}

export interface FloodContext {
  readonly bench: Bench;
  /** Stops after this flood. */
  readonly deployment: Deployment;
}

export interface CheckedFigure extends Figure {
  /** Set if the figure is out of bounds. */
  readonly violation?: string;
}

/** The authority instance under a flood. */
export interface FloodTarget {
  readonly address: string;
  readonly pid: number;
  /** The client of the well-behaved caller. */
  readonly api: SessionApi;
  /** Opens a connection for the flooding caller. */
  readonly connect: () => ClientHttp2Session;
}

/** Starts an instance with the default overload limits. `serviceKey` is that of `api`. */
export async function startTarget(
  { bench, deployment }: FloodContext,
  { tls, serviceKey, ...options }: ProcessOptions & { tls: boolean; serviceKey?: string },
): Promise<FloodTarget> {
  const ca = tls ? deployment.certificateAuthority() : undefined;
  const certificate = ca?.issue({ names: "IP:127.0.0.1" });
  const { address, child } = await deployment.startAuthorityProcess({
    configuration: {},
    namespace: "cc:",
    env: { COATCHECK_TLS_CERT: certificate?.certPath, COATCHECK_TLS_KEY: certificate?.keyPath },
    spawn: (childOptions) => startBuilt(bench, "server/src/main.ts", childOptions),
    ...options,
  });
  return {
    address,
    pid: child.pid,
    api: deployment.api(address, { security: ca && credentials.createSsl(ca.cert), serviceKey }),
    connect() {
      const connection = connect(`${tls ? "https" : "http"}://${address}`, ca && { ca: ca.cert });
      deployment.defer(connection.destroy.bind(connection));
      return connection.on("error", () => undefined);
    },
  };
}

/** Sends the headers of a call to `SessionService`. */
export function openCall(
  connection: ClientHttp2Session,
  method: string,
  serviceKey?: string,
): ClientHttp2Stream {
  const stream = connection.request({
    ":method": "POST",
    ":path": `/coatcheck.v1.SessionService/${method}`,
    "content-type": "application/grpc",
    te: "trailers",
    ...(serviceKey !== undefined && { authorization: `Bearer ${serviceKey}` }),
  });
  return stream.on("error", () => undefined);
}

export function batchMessage(tokens: readonly string[]): Buffer {
  const items = tokens.map((token) => ({ tenantId: "acme", token }));
  const request = BatchValidateSessionsRequest.create({ items });
  return grpcMessage(BatchValidateSessionsRequest.encode(request).finish());
}

/** A call that the well-behaved caller repeats. */
interface Probe {
  readonly name: string;
  /** Returns whether the response was correct, or undefined if there was nothing to send. */
  readonly call: (index: number) => Promise<boolean | undefined>;
  readonly successRateMin?: number;
  readonly concurrency?: number;
  readonly pauseMs?: number;
}

export function validationProbe(api: SessionApi, token: string, deadlineMs: number): Probe {
  async function call(): Promise<boolean> {
    const { outcome } = await api.validate(token, {}, { deadline: Date.now() + deadlineMs });
    return outcome === ValidationOutcome.VALID;
  }
  return { name: "validate", call };
}

/** Repeats a probe until `flood` ends, and checks its success rate. */
export async function probeDuring(
  flood: Promise<unknown>,
  { name, call, successRateMin = 0.98, concurrency = 1, pauseMs = 20 }: Probe,
): Promise<CheckedFigure[]> {
  const times: number[] = [];
  const errors = new Set<string>();
  let successes = 0;
  let isOver = false;
  async function repeat(): Promise<void> {
    while (!isOver) {
      const startMs = performance.now();
      const isOk = await call(times.length).catch((error: unknown) => {
        errors.add(messageOf(error));
        return false;
      });
      if (isOk === true) successes += 1;
      if (isOk !== undefined) times.push(performance.now() - startMs);
      await sleep(pauseMs);
    }
  }
  const workers = Array.from({ length: concurrency }, repeat);
  await Promise.all([flood.finally(() => (isOver = true)), ...workers]);
  const share = `${successes} of ${times.length}`;
  const violation = [`only ${share} calls to ${name} succeeded`, ...errors].join("; ");
  return [
    { ...text(name, share), ...(successes < successRateMin * times.length && { violation }) },
    ...(times.length === 0 ? [] : [latency(name, [times], 50), latency(name, [times], 99)]),
  ];
}

/** Samples an instance's resident memory during `work`, and adds it to the figures of `work`. */
export async function withMemoryCheck(
  { pid }: FloodTarget,
  growthMaxMiB: number,
  work: () => Promise<CheckedFigure[]>,
): Promise<CheckedFigure[]> {
  const before = residentMiB(pid);
  let peak = before;
  const sampler = setInterval(() => (peak = Math.max(peak, residentMiB(pid))), 100);
  const figures = await work().finally(() => {
    clearInterval(sampler);
  });
  const violation = `memory grew by ${peak - before} MiB, and the limit is ${growthMaxMiB} MiB`;
  return [
    ...figures,
    cost("RSS before", "MiB", [before]),
    { ...cost("RSS peak", "MiB", [peak]), ...(peak > before + growthMaxMiB && { violation }) },
    cost("RSS after", "MiB", [residentMiB(pid)]),
  ];
}

function residentMiB(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  return Math.round(Number(/VmRSS:\s+(\d+)/.exec(status)?.[1] ?? 0) / 1024);
}
