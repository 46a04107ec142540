import assert from "node:assert/strict";

import { SessionApi } from "../../test/kit/clients/session-api.js";
import type { Child } from "../../test/kit/process/child.js";
import { eventually } from "../../test/kit/time/eventually.js";
import type { Bench } from "../runner/scenario.js";
import { type Seeded, seedSessions } from "../runner/seed.js";
import type { BareServer } from "./processes/bare-server.js";
import { startRemote } from "./remote.js";
import { openStream, revoke } from "./streams.js";

/** A bare server, and the one revocation that it tells of again and again. */
interface Bare {
  readonly address: string;
  readonly child: Child;
  readonly session: Seeded;
  readonly message: Buffer;
}

/** Makes a caller without an SDK, which ends with the scenario. */
export function openApi(bench: Bench, address: string): SessionApi {
  const api = new SessionApi(address);
  bench.defer(() => {
    api.close();
  });
  return api;
}

/** Records the message in which an authority tells of a revocation, and starts a bare server with it. */
export async function startBare(bench: Bench, authority: string): Promise<Bare> {
  const [session] = await seedSessions(authority, 1);
  assert(session);
  const messages: Buffer[] = [];
  const close = await openStream(authority, (bytes) => messages.push(bytes));
  const message = await revoke(openApi(bench, authority), session)
    .then(() => eventually(() => messages[0]))
    .finally(close);
  const args = [message.toString("base64")];
  const bare = await startRemote<BareServer>(bench, "bare-server", { args });
  return { address: await bare.call("listen"), child: bare.child, session, message };
}
