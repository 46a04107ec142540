import { machineNowMs, systemClock } from "#server/base/clock.js";
import { createSessionClient, type SessionClient } from "@coatcheck/client";

import { endWithParent } from "../process/end-with-parent.js";
import { eventually } from "../time/eventually.js";
import type {
  AnswerMessage,
  CallMessage,
  CallName,
  ServiceCalls,
  ValidationSummary,
} from "./messages.js";

/*
 * A microservice that links the SDK, as a process of its own. It answers the parent process's
 * questions over the IPC channel. Of the authority it knows the address alone.
 */

const CONCURRENCY = 32;
const POLLING = { intervalMs: 1, timeoutMs: Infinity };

type Handlers = {
  readonly [Name in CallName]: (
    ask: ServiceCalls[Name]["ask"],
  ) => Promise<ServiceCalls[Name]["answer"]>;
};

const [clientName = "service", target = "", watchTarget = ""] = process.argv.slice(2);
const client = createSessionClient({
  target,
  watchTarget,
  tenantId: "acme",
  clientName,
  credentials: "plaintext",
});

const handlers: Handlers = {
  validateAll: async ({ tokens, rounds }) => {
    let fromCache = 0;
    const startedMs = systemClock.monotonicMs();
    for (let round = 0; round < rounds; round += 1) {
      for (let at = 0; at < tokens.length; at += CONCURRENCY) {
        fromCache += await validateSome(tokens.slice(at, at + CONCURRENCY));
      }
    }
    return {
      validations: tokens.length * rounds,
      fromCache,
      seconds: (systemClock.monotonicMs() - startedMs) / 1000,
    };
  },
  validate: ({ token }) => seen(client, token),
  reportDrop: async ({ token }) => {
    // A peek never asks the authority: it answers what the cache would accept right now.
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

/** Validates all at once; returns how many of the answers came from memory. */
async function validateSome(tokens: readonly string[]): Promise<number> {
  const answers = await Promise.all(tokens.map((token) => client.validate(token)));
  const sources = answers.map((answer) => {
    if (answer.kind !== "valid") throw new Error(`Expected a valid session, got ${answer.kind}`);
    return answer.source;
  });
  return sources.filter((source) => source === "cache").length;
}

async function seen(sdk: SessionClient, token: string): Promise<ValidationSummary> {
  const validation = await sdk.validate(token);
  return {
    kind: validation.kind,
    source: validation.kind === "valid" ? validation.source : "",
    outcome: validation.kind === "invalid" ? validation.outcome : "",
  };
}

async function answer<Name extends CallName>(message: CallMessage<Name>): Promise<AnswerMessage> {
  try {
    return { id: message.id, answer: await handlers[message.name](message.ask) };
  } catch (error) {
    return { id: message.id, problem: error instanceof Error ? error.message : String(error) };
  }
}

process.on("message", (message: CallMessage) => {
  answer(message).then(
    (reply) => process.send?.(reply),
    (error: unknown) => {
      throw error;
    },
  );
});
endWithParent();
await client.ready();
process.send?.({ id: 0 } satisfies AnswerMessage);
