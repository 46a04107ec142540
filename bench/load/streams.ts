import assert from "node:assert/strict";
import { once } from "node:events";

import { WatchRevocationsRequest } from "@coatcheck/proto";

import type { SessionApi } from "../../test/kit/clients/session-api.ts";
import { type SeededSession, TENANT } from "../runner/seed.ts";
import { connect, passThrough, PATHS } from "./bare-service.ts";

/** The first byte of a WatchRevocationsResponse with events: field 2, length-delimited. */
const BATCH_TAG = 0x12;

const REQUEST = Buffer.from(
  WatchRevocationsRequest.encode(
    WatchRevocationsRequest.create({ clientName: "bench", tenantIds: [TENANT] }),
  ).finish(),
);

/** Opens a watch that decodes nothing, on a connection of its own. Returns the function to end it. */
export async function openStream(
  address: string,
  onEvents: (message: Buffer) => void,
): Promise<() => void> {
  const client = connect(address);
  const stream = client.makeServerStreamRequest(PATHS.watch, passThrough, passThrough, REQUEST);
  stream.on("data", (message: Buffer) => {
    if (message[0] === BATCH_TAG) onEvents(message);
  });
  await once(stream, "data");
  return () => {
    stream.on("error", () => undefined).cancel();
    client.close();
  };
}

/** Sends a few bytes to the baseline server's echo stream once a second, on a connection of its own. */
export async function openEchoStream(address: string): Promise<void> {
  const stream = connect(address).makeBidiStreamRequest(PATHS.echo, passThrough, passThrough);
  stream.write(REQUEST);
  await once(stream, "data");
  stream.resume();
  setInterval(() => stream.write(REQUEST), 1_000);
}

/** Revokes a session. Throws unless it was found. */
export async function revoke(api: SessionApi, { sessionId }: SeededSession): Promise<void> {
  const target = { $case: "sessionId", value: sessionId } as const;
  const { found } = await api.revoke({ tenantId: TENANT, target });
  assert(found, "A session to revoke was not found");
}
