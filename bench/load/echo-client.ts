import { SessionServiceService } from "@coatcheck/proto";

import { runConcurrently } from "../runner/concurrency.ts";
import type { SeededSession } from "../runner/seed.ts";
import { connect, passThrough } from "./bare-service.ts";
import { validateRequestFor } from "./requests.ts";

/** Returns a function that sends one prepared request to the echo server `count` times. */
export function echoClient(
  address: string,
  session: SeededSession,
): (load: { count: number; width: number }) => Promise<{ count: number }> {
  const client = connect(address);
  const { path, requestSerialize } = SessionServiceService.validateSession;
  const request = requestSerialize(validateRequestFor(session));
  async function send(): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      client.makeUnaryRequest(path, passThrough, passThrough, request, (error) => {
        if (error) reject(error);
        else resolve();
      });
    });
  }
  return async (load) => {
    await runConcurrently(load, send);
    return load;
  };
}
