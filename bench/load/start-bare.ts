import assert from "node:assert/strict";

import type { AuthorityProcess } from "../../test/kit/deployment/deployment.ts";
import { eventually } from "../../test/kit/time/eventually.ts";
import type { Bench } from "../runner/scenario.ts";
import { type SeededSession, seedSessions } from "../runner/seed.ts";
import { deploymentOf } from "../runner/servers.ts";
import type { BareServer } from "./processes/bare-server.ts";
import { startRemote } from "./remote.ts";
import { openStream, revoke } from "./streams.ts";

/** A baseline server, and the recorded revocation event that it sends for every call. */
interface RunningBareServer extends Omit<AuthorityProcess, "port"> {
  readonly session: SeededSession;
  readonly message: Buffer;
}

/** Records a revocation event of the authority, and starts a baseline server that replays it. */
export async function startBareServer(
  bench: Bench,
  authority: AuthorityProcess,
): Promise<RunningBareServer> {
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
