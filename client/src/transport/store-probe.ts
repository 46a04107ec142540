import type { Client, Metadata } from "@grpc/grpc-js";

import type { Clock } from "../base/clock.ts";
import type { InstanceSurvey } from "./owner/connection-owner.ts";

const CHECK_PATH = "/grpc.health.v1.Health/Check";
/** An encoded `HealthCheckRequest` for the service name `store`. */
const REQUEST = Buffer.from("\x0a\x05store", "latin1");
/** The encoded `HealthCheckResponse` messages. */
const SERVING = Buffer.from([0x08, 1]);
const NOT_SERVING = Buffer.from([0x08, 2]);
const INSTANCE_HEADER = "coatcheck-instance";

/** The deadline of a probe, which includes the handshake of a new connection. */
const DEADLINE_MS = 1_000;
const PROBES_MIN = 4;
const PROBES_MAX = 64;

type ProbeClient = Pick<Client, "makeUnaryRequest">;

interface ProbeResult {
  readonly peer: string;
  readonly instance: string;
  readonly hasStore: boolean;
}

/**
 * Asks each instance on a channel whether it can use the store (P-118). An instance that does not
 * respond, or is behind a proxy that blocks the health check, counts as neither failing nor healthy. So do all
 * instances of a channel that was closed.
 *
 * grpc-js can neither list a channel's connections nor send a call on a given one. Round-robin
 * gives consecutive calls to different connections, so a batch of probes has reached all of them if
 * it has reached one twice.
 */
export async function probeInstances(client: ProbeClient, clock: Clock): Promise<InstanceSurvey> {
  for (let count = PROBES_MIN; ; count *= 4) {
    const sent = Array.from({ length: count }, async () => await probe(client, clock));
    const results = await Promise.all(sent).catch(() => []);
    const peers = new Set(results.map(({ peer }) => peer));
    if (peers.size < count || count >= PROBES_MAX) {
      return summarize(results.filter(({ instance }) => instance !== ""));
    }
  }
}

function summarize(probes: readonly ProbeResult[]): InstanceSurvey {
  return {
    failing: probes.filter(({ hasStore }) => !hasStore).map(({ instance }) => instance),
    healthy: probes.filter(({ hasStore }) => hasStore).map(({ peer }) => peer),
    isProxied: probes.some((a) =>
      probes.some((b) => a.peer === b.peer && a.instance !== b.instance),
    ),
  };
}

/** Sends one health check. `instance` is empty if the check failed. */
async function probe(client: ProbeClient, clock: Clock): Promise<ProbeResult> {
  return await new Promise((resolve) => {
    let instance = "";
    const deadline = Math.ceil(clock.wallMs() + DEADLINE_MS);
    const call = client.makeUnaryRequest(
      CHECK_PATH,
      asIs,
      asIs,
      REQUEST,
      { deadline },
      (_, response) => {
        const hasStore = response?.equals(SERVING) === true;
        const isKnown = hasStore || response?.equals(NOT_SERVING) === true;
        resolve({ peer: call.getPeer(), instance: isKnown ? instance : "", hasStore });
      },
    );
    call.once("metadata", (metadata: Metadata) => {
      instance = metadata.get(INSTANCE_HEADER).join();
    });
  });
}

function asIs(bytes: Buffer): Buffer {
  return bytes;
}
