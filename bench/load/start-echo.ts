import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { createSessions, type TestTenant } from "#server/cli/load/sessions.ts";
import { SessionServiceService } from "@coatcheck/proto";

import { startBuilt } from "../runner/builds.ts";
import type { Bench } from "../runner/scenario.ts";
import { newSubjects, type SeededSession } from "../runner/seed.ts";
import { validateRequestFor } from "./requests.ts";
import type { Setup } from "./setup.ts";

interface EchoServer {
  readonly address: string;
  readonly pid: number;
  readonly responseBytes: number;
}

/**
 * Records a ValidateSession response of `instance`, and starts `echo-server.ts` with it. With an
 * instance's `variables`, the server has the same mutual TLS as that instance.
 */
export async function startEcho(
  bench: Bench,
  instance: TestTenant,
  variables: Setup["variables"] = {},
): Promise<EchoServer> {
  const [session] = await createSessions(instance, newSubjects(1));
  const reply = await replyBytes(instance, session);
  const replyFile = join(bench.folder, "reply.bin");
  writeFileSync(replyFile, reply);
  const tlsFiles = ["CLIENT_CA", "CERT", "KEY"].flatMap(
    (name) => variables[`COATCHECK_TLS_${name}`] ?? [],
  );
  const child = startBuilt(bench, "bench/load/processes/echo-server.ts", {
    args: [replyFile, ...tlsFiles],
  });
  const [, address = ""] = await child.waitForLine(/^listening on (\S+)$/);
  return { address, pid: child.pid, responseBytes: reply.length };
}

async function replyBytes(
  { connection }: TestTenant,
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
