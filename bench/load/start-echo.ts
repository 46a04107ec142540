import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { SessionServiceService } from "@coatcheck/proto";

import { startBuilt } from "../runner/builds.js";
import type { Bench } from "../runner/scenario.js";
import { type SeededSession, seedSessions } from "../runner/seed.js";
import type { BenchInstance } from "./instance.js";
import { validateRequestFor } from "./requests.js";

interface EchoServer {
  readonly address: string;
  readonly pid: number;
  readonly responseBytes: number;
}

/** Records a ValidateSession response of `instance`, and starts `echo-server.ts` with it. */
export async function startEcho(bench: Bench, instance: BenchInstance): Promise<EchoServer> {
  const [session] = await seedSessions(instance.address, 1);
  const reply = await replyBytes(instance, session);
  const replyFile = join(bench.folder, "reply.bin");
  writeFileSync(replyFile, reply);
  const child = startBuilt(bench, "bench/load/processes/echo-server.ts", { args: [replyFile] });
  const [, address = ""] = await child.waitForLine(/^listening on (\S+)$/);
  return { address, pid: child.pid, responseBytes: reply.length };
}

async function replyBytes(
  { connection }: BenchInstance,
  session: SeededSession | undefined,
): Promise<Buffer> {
  if (session === undefined) throw new Error("No session was seeded");
  const { path, requestSerialize } = SessionServiceService.validateSession;
  return await new Promise((resolve, reject) => {
    connection.sessions.makeUnaryRequest(
      path,
      requestSerialize,
      (bytes) => bytes,
      validateRequestFor(session),
      (error, reply) => {
        if (reply) resolve(reply);
        else reject(error ?? new Error("No reply"));
      },
    );
  });
}
