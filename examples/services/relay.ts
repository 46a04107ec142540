// Calls a gRPC method for the user of an HTTP request.

import { pipeline } from "node:stream/promises";

import { delegationHeaders } from "@coatcheck/client/express";
import { Client, credentials, Metadata, type ServiceError, status } from "@grpc/grpc-js";
import type { Request, RequestHandler } from "express";

import { contractOf } from "./grpc.ts";
import { PROGRAMS, type ServiceName } from "./programs.ts";
import { log, readTls } from "./runtime.ts";

const DEADLINE_MS = 3_000;
/** A stream ends with its delegation token, so it needs one with the longest lifetime. */
const STREAM_LIFETIME_MS = 60 * 60_000;

/**
 * Returns a route that sends the result of `requestOf`. It responds with JSON, and for a stream
 * with one line of JSON for each message.
 */
export function relay(
  name: ServiceName,
  methodName: string,
  requestOf: (req: Request) => object = () => ({}),
): RequestHandler {
  const method = contractOf(name)[methodName];
  if (method === undefined) throw new Error(`${name}.proto has no method ${methodName}`);
  const wire = [method.path, method.requestSerialize, method.responseDeserialize] as const;
  const { ca, cert, key } = readTls();
  const client = new Client(
    `localhost:${PROGRAMS[name].port}`,
    credentials.createSsl(ca, key, cert),
  );

  function failure(error: unknown): { error: string } {
    const { code, details } = error as ServiceError;
    log.info({ method: methodName, status: status[code], details }, "call ended");
    return { error: status[code] };
  }

  return async (req, res) => {
    const request = requestOf(req);
    // The service gets a token that works only there, and never the user's own.
    const terms = {
      audience: [name],
      ...(method.responseStream && { lifetimeMs: STREAM_LIFETIME_MS }),
    };
    const metadata = Metadata.fromHttp2Headers(await delegationHeaders(req.coatcheck, terms));
    if (!method.responseStream) {
      const options = { deadline: Date.now() + DEADLINE_MS };
      client.makeUnaryRequest(...wire, request, metadata, options, (error, message) => {
        // A service's refusal is not a 401, because the user's own token may still be valid.
        if (error) res.status(502).json(failure(error));
        else res.json(message);
      });
      return;
    }
    if (res.closed) return;
    const call = client.makeServerStreamRequest(...wire, request, metadata);
    res.type("application/x-ndjson").on("close", call.cancel.bind(call)).flushHeaders();
    // The pipeline fails only if the browser has left.
    await pipeline(async function* () {
      try {
        for await (const message of call) yield `${JSON.stringify(message)}\n`;
      } catch (error) {
        yield `${JSON.stringify(failure(error))}\n`;
      }
    }, res).catch(() => undefined);
  };
}
