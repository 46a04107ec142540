import type { CreateSessionResponse } from "@coatcheck/proto";
import type { ServiceError } from "@grpc/grpc-js";
import { type Command, InvalidArgumentError, Option } from "commander";

import { sleep, systemClock } from "../../base/clock.ts";
import { parseDuration } from "../../base/duration.ts";
import { randomBase62 } from "../../base/random.ts";
import type { RequestOf } from "../../transport/unary-methods.ts";
import type { CommandContext, Runner } from "../common/connection.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { viewSession } from "./sessions.ts";

interface CreateFlags {
  readonly device: string;
  readonly deviceName: string;
  readonly ip: string;
  readonly userAgent: string;
  readonly policy: string;
  readonly clientId: string;
  readonly wait: number;
}

const RETRY_MS = 250;
const WAIT_MS_MAX = 300_000;

/** Adds `sessions create`, the only command that prints a token. */
export function addCreateSessionCommand(sessions: Command, run: Runner): void {
  sessions
    .command("create")
    .description("create a session and print its secret token; needs the role issuer")
    .argument("<tenant>", "id of the tenant")
    .argument("<subject>", "id of the user that the session is for")
    .option("--device <device-id>", "stable id of the user's device", "")
    .option("--device-name <name>", "display name of the device", "")
    .option("--ip <address>", "IP address of the device", "")
    .option("--user-agent <text>", "User-Agent header of the device", "")
    .option("--policy <name>", "session policy to use instead of the default one", "")
    .option("--client-id <id>", "application that the session is for", "")
    .addOption(
      new Option("--wait <duration>", "how long to retry while the authority or Redis is starting")
        .argParser(waitArgument)
        .default(30_000, "30s"),
    )
    .action(async (tenantId: string, subject: string, flags: CreateFlags) => {
      const request = toRequest(tenantId, subject, flags);
      await run(async ({ call, print }) => {
        const reply = await createWhenReady(call, request, flags.wait);
        print.one({
          ...(reply.session && viewSession(reply.session)),
          evicted: reply.evicted,
          recovery_token: reply.recoveryToken,
          token: reply.token,
        });
      });
    });
}

function toRequest(
  tenantId: string,
  subject: string,
  flags: CreateFlags,
): RequestOf<"createSession"> {
  // The API would create an anonymous session, but an unset shell variable is the likely cause.
  if (subject === "") throw new CommandError(EXIT.usage, "The subject must not be empty.");
  const { device: id, deviceName: name, ip: ipAddress, userAgent, policy, clientId } = flags;
  return {
    tenantId,
    subject,
    policy,
    clientId,
    device: { id, name, ipAddress, userAgent },
    origin: "coatcheck sessions create",
    // With these two, a retry returns the session and the token of the first attempt.
    requestId: randomBase62(22),
    retrySecret: Buffer.from(crypto.getRandomValues(new Uint8Array(32))),
  };
}

async function createWhenReady(
  call: CommandContext["call"],
  request: RequestOf<"createSession">,
  waitMs: number,
): Promise<CreateSessionResponse> {
  const endsAtMs = systemClock.monotonicMs() + waitMs;
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await call("createSession", request);
    } catch (error) {
      if (!(await mayBeStarting(error)) || systemClock.monotonicMs() >= endsAtMs) throw error;
    }
    if (attempt === 1) process.stderr.write("Waiting for the authority to become ready\n");
    await sleep(RETRY_MS);
  }
}

/** False for a failure that waiting does not fix, such as a rejected certificate. */
async function mayBeStarting(error: unknown): Promise<boolean> {
  const { connectionFailureOf } = await import("@coatcheck/proto/internal/connection-failure");
  const { status } = await import("@grpc/grpc-js");
  const { cause } = error as { cause?: ServiceError };
  if (cause?.code !== status.UNAVAILABLE) return false;
  const failure = connectionFailureOf(cause.details);
  return failure === undefined || failure === "connection-refused" || failure === "connection-lost";
}

function waitArgument(text: string): number {
  const waitMs = parseDuration(text);
  if (waitMs <= WAIT_MS_MAX) return waitMs;
  throw new InvalidArgumentError("It must be a duration from 0 to 5m, such as 30s.");
}
