import { createHash } from "node:crypto";
import type { ClientHttp2Session, ClientHttp2Stream } from "node:http2";

import {
  type CreateSessionResponse,
  ListSessionsRequest,
  RevocationReason,
  TouchSessionsRequest,
} from "@coatcheck/proto";

import { grpcMessage } from "../../../test/kit/clients/http2-frames.ts";
import type { SessionApi } from "../../../test/kit/clients/session-api.ts";
import { callersSection, keyedCaller } from "../../../test/kit/deployment/callers.ts";
import { text } from "../../runner/statistics.ts";
import {
  batchMessage,
  type CheckedFigure,
  type Flood,
  type FloodContext,
  openCall,
  probeDuring,
  startTarget,
  validationProbe,
  withMemoryCheck,
} from "./flood.ts";

const CONNECTIONS = 4;
const SESSIONS = 500;
const DEADLINE_MS = 1000;
const GROWTH_MAX_MIB = 400;

interface HeavyCall extends Omit<Flood, "run"> {
  readonly method: string;
  readonly concurrency: number;
  readonly encode: (sessions: readonly CreateSessionResponse[]) => Buffer;
}

const CALLS: readonly HeavyCall[] = [
  {
    name: "batches",
    description: "batches of 256 sessions of 8 KiB",
    method: "BatchValidateSessions",
    concurrency: 200,
    encode: (sessions) => batchMessage(sessions.slice(0, 256).map(({ token }) => token)),
  },
  {
    name: "lists",
    description: "pages of 500 sessions of 8 KiB",
    method: "ListSessions",
    concurrency: 64,
    encode() {
      const request = { tenantId: "acme", subject: "heavy", pageSize: SESSIONS };
      return grpcMessage(ListSessionsRequest.encode(ListSessionsRequest.create(request)).finish());
    },
  },
  {
    name: "touches",
    description: "calls with 1,000 touches each",
    method: "TouchSessions",
    concurrency: 200,
    encode(sessions) {
      const items = [...sessions, ...sessions].map(({ token, session }) => ({
        sessionId: session?.sessionId ?? "",
        tokenSha256: createHash("sha256").update(token).digest(),
      }));
      return grpcMessage(
        TouchSessionsRequest.encode(TouchSessionsRequest.create({ items })).finish(),
      );
    },
  },
];

/** Floods of the most expensive calls that the API allows, from a caller that never backs off. */
export const HEAVY_CALLS = [false, true].flatMap((tls): Flood[] =>
  CALLS.map((call) => ({
    name: `${call.name}${tls ? "-tls" : ""}`,
    description: `${call.concurrency} concurrent ${call.description}`,
    run: (context) => runFlood(context, tls, call),
  })),
);

async function runFlood(context: FloodContext, tls: boolean, call: HeavyCall) {
  const [sessions, durationMs] = context.bench.quick ? [5, 200] : [SESSIONS, 10_000];
  const flooder = keyedCaller("flood", ["validator", "auditor"], "*");
  const bystander = keyedCaller("bystander", ["issuer", "validator", "revoker"], "*");
  const target = await startTarget(context, {
    tls,
    serviceKey: bystander.key,
    redisUrl: (await context.deployment.startRedis()).url,
    configuration: {
      policies: { default: { max_sessions_per_subject: SESSIONS } },
      limits: { creates_per_subject_max: 0 },
      ...callersSection([flooder, bystander]),
    },
  });
  const message = call.encode(await createLargeSessions(target.api, sessions));
  const { token } = await target.api.create({ subject: "bystander" });

  return await withMemoryCheck(target, GROWTH_MAX_MIB, async () => {
    const endMs = performance.now() + durationMs;
    let [served, sent] = [0, 0];
    async function keepSending(connection: ClientHttp2Session): Promise<void> {
      while (performance.now() < endMs && !connection.destroyed) {
        sent += 1;
        if (await endsWithOk(openCall(connection, call.method, flooder.key).end(message)))
          served += 1;
      }
    }
    const senders = Array.from({ length: CONNECTIONS }, target.connect).flatMap((connection) =>
      Array.from({ length: call.concurrency / CONNECTIONS }, () => keepSending(connection)),
    );
    const figures = await probeBystander(Promise.all(senders), target.api, token);
    const violation = "no call of the flooding caller succeeded";
    return [
      ...figures,
      { ...text("flood calls served", `${served} of ${sent}`), ...(served === 0 && { violation }) },
    ];
  });
}

/** The sessions belong to one subject, so they are all in one partition. */
async function createLargeSessions(api: SessionApi, count: number) {
  const attributes = new Map([["large", "x".repeat(8000)]]);
  const sessions: CreateSessionResponse[] = [];
  while (sessions.length < count) {
    // On a busy machine, the instance may shed a call.
    const response = await api.create({ subject: "heavy", attributes }).catch(() => undefined);
    if (response !== undefined) sessions.push(response);
  }
  return sessions;
}

/** Discards the response of a call, and returns true if its status is OK. */
async function endsWithOk(stream: ClientHttp2Stream): Promise<boolean> {
  let status: unknown;
  for (const event of ["response", "trailers"]) {
    stream.on(event, (headers: Readonly<Record<string, unknown>>) => {
      status = headers["grpc-status"] ?? status;
    });
  }
  await new Promise((resolve) => stream.resume().on("close", resolve));
  return status === "0";
}

async function probeBystander(
  flood: Promise<unknown>,
  api: SessionApi,
  token: string,
): Promise<CheckedFigure[]> {
  const toRevoke: string[] = [];
  async function create(index: number): Promise<boolean> {
    const deadline = Date.now() + DEADLINE_MS;
    const { session } = await api.create({ subject: `bystander-${index}` }, { deadline });
    toRevoke.push(session?.sessionId ?? "");
    return true;
  }
  async function revoke(): Promise<boolean | undefined> {
    const value = toRevoke.shift();
    if (value === undefined) return undefined;
    const reason = RevocationReason.USER_LOGOUT;
    return (await api.revoke({ target: { $case: "sessionId", value }, reason })).found;
  }
  const figures = await Promise.all([
    probeDuring(flood, validationProbe(api, token, DEADLINE_MS)),
    probeDuring(flood, { name: "create", call: create }),
    probeDuring(flood, { name: "revoke", call: revoke, successRateMin: 1 }),
  ]);
  return figures.flat();
}
