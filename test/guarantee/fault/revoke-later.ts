/*
 * Revokes a session after a delay. Arguments: `address session-id delay-ms`. Prints `ready` first,
 * and the session's id after the revocation.
 */
import { argv, stdout } from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

import { createTestClient } from "../../kit/clients/sdk.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";

const [, , address = "", sessionId = "", delayMs = "0"] = argv;
const service = createTestClient(address, PRODUCTION_TIMING.client);
await service.get(sessionId);
stdout.write("ready\n");
await sleep(Number(delayMs));
await service.revoke({ sessionId });
stdout.write(`revoked ${sessionId}\n`);
await service.close();
