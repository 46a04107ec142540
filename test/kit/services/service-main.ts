import { crc32 } from "node:zlib";

import { machineNowMs, systemClock } from "#server/base/clock.ts";
import { createSessionClient, type SessionClient } from "@coatcheck/client";

import { endWithParent } from "../process/end-with-parent.ts";
import { sdkRandomness, seedSdks } from "../random/sdk-randomness.ts";
import { SEED } from "../random/seed.ts";
import { eventually } from "../time/eventually.ts";
import type {
  CallMessage,
  CallName,
  ReplyMessage,
  ServiceCalls,
  ValidationSummary,
} from "./messages.ts";

// A service process that uses the SDK, and serves its parent's calls over the IPC channel.

const CONCURRENCY = 32;
const POLLING = { intervalMs: 1, timeoutMs: Infinity };

type Handlers = {
  readonly [Name in CallName]: (
    request: ServiceCalls[Name]["request"],
  ) => Promise<ServiceCalls[Name]["result"]>;
};

const [clientName = "service", target = "", watchTarget = ""] = process.argv.slice(2);
// Each service has its own seed, so that several do not act in step.
seedSdks(crc32(clientName, SEED));
const client = createSessionClient({
  target,
  watchTarget,
  tenantId: "acme",
  clientName,
  credentials: "plaintext",
  randomness: sdkRandomness(),
});

const handlers: Handlers = {
  validateAll: async ({ tokens, rounds }) => {
    let fromCache = 0;
    const startedMs = systemClock.monotonicMs();
    for (let round = 0; round < rounds; round += 1) {
      for (let at = 0; at < tokens.length; at += CONCURRENCY) {
        fromCache += await countCacheHits(tokens.slice(at, at + CONCURRENCY));
      }
    }
    return {
      validations: tokens.length * rounds,
      fromCache,
      seconds: (systemClock.monotonicMs() - startedMs) / 1000,
    };
  },
  validate: ({ token }) => summarizeValidation(client, token),
  reportDrop: async ({ token }) => {
    // `peek` reads only the cache, and never calls the authority.
    await eventually(() => client.peek(token)?.kind !== "valid", POLLING);
    return { atMs: machineNowMs() };
  },
  awaitState: async ({ state, streaming }) => {
    await eventually(() => {
      const status = client.status();
      return status.state === state && (streaming ?? status.isStreaming) === status.isStreaming;
    }, POLLING);
    return { atMs: machineNowMs() };
  },
};

/** Validates the tokens concurrently, and returns the number of cache hits. */
async function countCacheHits(tokens: readonly string[]): Promise<number> {
  const results = await Promise.all(tokens.map((token) => client.validate(token)));
  const sources = results.map((result) => {
    if (result.kind !== "valid") throw new Error(`Expected a valid session, got ${result.kind}`);
    return result.source;
  });
  return sources.filter((source) => source === "cache").length;
}

async function summarizeValidation(sdk: SessionClient, token: string): Promise<ValidationSummary> {
  const validation = await sdk.validate(token);
  return {
    kind: validation.kind,
    source: validation.kind === "valid" ? validation.source : "",
    outcome: validation.kind === "invalid" ? validation.outcome : "",
  };
}

async function handleCall<Name extends CallName>(
  message: CallMessage<Name>,
): Promise<ReplyMessage> {
  try {
    return { id: message.id, result: await handlers[message.name](message.request) };
  } catch (error) {
    return { id: message.id, error: error instanceof Error ? error.message : String(error) };
  }
}

process.on("message", (message: CallMessage) => {
  handleCall(message).then(
    (reply) => process.send?.(reply),
    (error: unknown) => {
      throw error;
    },
  );
});
endWithParent();
await client.ready();
process.send?.({ id: 0 } satisfies ReplyMessage);
