import assert from "node:assert/strict";

import type { AuthorityProcess } from "../../test/kit/deployment/deployment.js";
import { eventually } from "../../test/kit/time/eventually.js";
import type { Bench } from "../runner/scenario.js";
import { type Seeded, seedSessions } from "../runner/seed.js";
import { deploymentOf } from "../runner/servers.js";
import type { BareServer } from "./processes/bare-server.js";
import { startRemote } from "./remote.js";
import { openStream, revoke } from "./streams.js";

/** A bare server, and the one revocation that it tells of again and again. */
interface Bare extends Omit<AuthorityProcess, "port"> {
  readonly session: Seeded;
  readonly message: Buffer;
}

/** Records the message in which an authority tells of a revocation, and starts a bare server with it. */
export async function startBare(bench: Bench, authority: AuthorityProcess): Promise<Bare> {
  const [session] = await seedSessions(authority.address, 1);
  assert(session);
  const messages: Buffer[] = [];
  const close = await openStream(authority.address, (bytes) => messages.push(bytes));
  const message = await revoke(authority.api, session)
    .then(() => eventually(() => messages[0]))
    .finally(close);
  const args = [message.toString("base64")];
  const bare = await startRemote<BareServer>(bench, "bare-server", { args });
  const address = await bare.call("listen");
  return { address, api: deploymentOf(bench).api(address), child: bare.child, session, message };
}
