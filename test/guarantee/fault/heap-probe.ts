/*
 * Validates many tokens, and then searches its own heap for them. Arguments: `address count`. It
 * keeps one token on purpose, to prove that the search works. It must exit by itself once the
 * client is closed.
 */
import { argv, stdout } from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { getHeapSnapshot } from "node:v8";

import { createTestClient } from "../../kit/clients/sdk.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";

const TOKEN = /cc1_0[0-9a-f][0-9A-Za-z]{71}/g;
/** At least a token's length, so that the search finds a token that spans two chunks. */
const OVERLAP = 80;

const [, , address = "", count = "0"] = argv;
const service = createTestClient(address, PRODUCTION_TIMING.client);
await service.ready();
const kept = (await service.create({ subject: "kept" })).token.reveal();
await validateMany(Number(count));
await service.validate(kept);
// The transport's buffers still hold the last message for a moment.
await sleep(100);
global.gc?.();
const { entries } = service.status();
const found = await tokensInHeap();
stdout.write(`${JSON.stringify({ entries, found: found.size, keepsOwn: found.has(kept) })}\n`);
await service.close();

async function validateMany(sessions: number): Promise<void> {
  for (let index = 0; index < sessions; index += 1) {
    const { token } = await service.create({ subject: `user-${index}` });
    const text = token.reveal();
    for (let uses = 0; uses < 10; uses += 1) await service.validate(text);
    service.peek(text);
    if (index % 10 === 0) await service.rotate(token, { trigger: "login" });
    if (index % 10 === 1) await service.revoke({ token });
    if (index % 10 === 2) service.follow(token).close();
  }
}

async function tokensInHeap(): Promise<ReadonlySet<string>> {
  const tokens = new Set<string>();
  let tail = "";
  for await (const chunk of getHeapSnapshot()) {
    const text = tail + String(chunk);
    for (const [token] of text.matchAll(TOKEN)) tokens.add(token);
    tail = text.slice(-OVERLAP);
  }
  return tokens;
}
