// The service process of `heap.ts`. Its tokens arrive masked, and this file drops each one right
// after unmasking it, so any token in the heap was retained by the SDK.

import { readFileSync } from "node:fs";
import { setFlagsFromString, writeHeapSnapshot } from "node:v8";
import { runInNewContext } from "node:vm";

import { createSessionClient, type Validation } from "@coatcheck/client";
import { forwardingHeaders, SessionGate } from "@coatcheck/client/http";

const [address = "", tokensFile = "", snapshotFile = "", validations = "0", isPlanted] =
  process.argv.slice(2);
const SLOT_BYTES = 1_024;
/** The first token with a signed session. */
const SIGNED_AT = 2;

const maskedTokens = readFileSync(tokensFile);
const tokens = maskedTokens.length / SLOT_BYTES;

const sessions = createSessionClient({
  target: address,
  credentials: "plaintext",
  tenantId: "acme",
  clientName: "heap",
});
await sessions.ready();
const gate = new SessionGate(sessions, { acceptDelegation: true });

const kinds = new Map<string, number>();
for (let index = 0; index < Number(validations); index += 1) {
  const kind = await validateOne(index % tokens);
  kinds.set(kind, (kinds.get(kind) ?? 0) + 1);
}
// A later request can replace what the SDK retains, so the last one has a signed session.
await admit(...reveal(SIGNED_AT));
if (isPlanted === "planted") Object.assign(globalThis, { planted: [reveal(0), reveal(SIGNED_AT)] });
setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;
// The last call's promises and sockets release their objects in a later event loop turn.
for (let turn = 0; turn < 5; turn += 1) {
  await new Promise((resolve) => setImmediate(resolve));
  collect();
}
writeHeapSnapshot(snapshotFile);
const { counters, entries } = sessions.status();
const { hits, signedSessionsUsed } = counters;
process.stdout.write(
  `${JSON.stringify({ kinds: Object.fromEntries(kinds), hits, entries, signedSessionsUsed })}\n`,
);
await sessions.close();

async function validateOne(at: number): Promise<string> {
  const [token, signedSession] = reveal(at);
  const response = await (signedSession === ""
    ? sessions.validate(token, { acceptDelegation: true })
    : admit(token, signedSession));
  return response.kind === "invalid" ? response.outcome : response.kind;
}

/** Handles a request as a service in the middle of a chain does. */
async function admit(token: string, signedSession: string): Promise<Validation> {
  const headers = new Map([
    ["authorization", `Bearer ${token}`],
    ["coatcheck-signed-session", signedSession],
  ]);
  const { coatcheck } = await gate.open({
    native: undefined,
    method: "GET",
    ipAddress: undefined,
    header: (name) => headers.get(name),
    onEnd: () => undefined,
  });
  forwardingHeaders(coatcheck);
  return coatcheck.validation;
}

/** The file has every bit inverted. */
function reveal(at: number): [token: string, signedSession: string] {
  const bytes = maskedTokens.subarray(at * SLOT_BYTES, (at + 1) * SLOT_BYTES);
  const slot = Buffer.from(bytes.map((byte) => byte ^ 0xff));
  const end = slot.indexOf(" ");
  return [
    slot.toString("latin1", 0, end),
    slot.toString("latin1", end + 1, slot.indexOf(" ", end + 1)),
  ];
}
