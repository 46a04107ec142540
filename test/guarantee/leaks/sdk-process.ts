// The service process of `heap.ts`. Its tokens arrive masked, and this file drops each one right
// after unmasking it, so any token in the heap was retained by the SDK.

import { readFileSync } from "node:fs";
import { setFlagsFromString, writeHeapSnapshot } from "node:v8";
import { runInNewContext } from "node:vm";

import { createSessionClient } from "@coatcheck/client";

const [address = "", tokensFile = "", snapshotFile = "", validations = "0", isPlanted] =
  process.argv.slice(2);
const SLOT_BYTES = 200;

const maskedTokens = readFileSync(tokensFile);
const tokens = maskedTokens.length / SLOT_BYTES;

const sessions = createSessionClient({
  target: address,
  credentials: "plaintext",
  tenantId: "acme",
  clientName: "heap",
});
await sessions.ready();

const kinds = new Map<string, number>();
for (let index = 0; index < Number(validations); index += 1) {
  const kind = await validateOne(index % tokens);
  kinds.set(kind, (kinds.get(kind) ?? 0) + 1);
}
if (isPlanted === "planted") Object.assign(globalThis, { planted: reveal(0) });
setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;
// The last call's promises and sockets release their objects in a later event loop turn.
for (let turn = 0; turn < 5; turn += 1) {
  await new Promise((resolve) => setImmediate(resolve));
  collect();
}
writeHeapSnapshot(snapshotFile);
const { counters, entries } = sessions.status();
process.stdout.write(
  `${JSON.stringify({ kinds: Object.fromEntries(kinds), hits: counters.hits, entries })}\n`,
);
await sessions.close();

async function validateOne(at: number): Promise<string> {
  const response = await sessions.validate(reveal(at), { acceptDelegation: true });
  return response.kind === "invalid" ? response.outcome : response.kind;
}

/** The file has every bit inverted. */
function reveal(at: number): string {
  const bytes = maskedTokens.subarray(at * SLOT_BYTES, (at + 1) * SLOT_BYTES);
  return Buffer.from(bytes.map((byte) => byte ^ 0xff))
    .toString("latin1")
    .trimEnd();
}
