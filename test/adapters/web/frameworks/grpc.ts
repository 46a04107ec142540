import { promisify } from "node:util";

import { coatcheck, coatcheckOf, toStatus } from "@coatcheck/client/grpc";
import {
  Client,
  credentials,
  type handleServerStreamingCall,
  type handleUnaryCall,
  Metadata,
  Server,
  ServerCredentials,
  status,
  type StatusObject,
} from "@grpc/grpc-js";

import {
  type OpenResponse,
  type Framework,
  OWN_HEADERS,
  RULES,
  type TestRequest,
} from "./framework.ts";

const HTTP_STATUS: Partial<Record<status, number>> = {
  [status.OK]: 200,
  [status.UNAUTHENTICATED]: 401,
  [status.PERMISSION_DENIED]: 403,
  [status.ABORTED]: 409,
  [status.INTERNAL]: 500,
  [status.UNAVAILABLE]: 503,
};

export const onGrpc: Framework = async ({ sessions, options, handle }) => {
  const rules = {
    "/test.App/open": "optional",
    "/test.App/guest": RULES.guest,
    "/test.App/strong": RULES.strong,
  } as const;
  const server = new Server({ interceptors: [coatcheck(sessions, { ...options, rules })] });
  const unary: handleUnaryCall<string, string> = (call, done) => {
    handle(coatcheckOf(call), call.metadata.get("x-handler")[0]).then(
      (body) => {
        call.sendMetadata(metadataOf(OWN_HEADERS));
        done(null, body);
      },
      (error: unknown) => {
        done(toStatus(error));
      },
    );
  };
  const feed: handleServerStreamingCall<string, string> = (call) => {
    coatcheckOf(call)
      .follow()
      .signal.addEventListener("abort", () => {
        call.end();
      });
    call.write("open");
  };
  for (const route of ["open", ...Object.keys(RULES)])
    server.register(`/test.App/${route}`, unary, encode, String, "unary");
  server.register("/test.App/feed", feed, encode, String, "serverStream");
  const port = await promisify(server.bindAsync.bind(server))(
    "127.0.0.1:0",
    ServerCredentials.createInsecure(),
  );
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), {
    "grpc.enable_http_proxy": 0,
  });
  return {
    send: (sent) => send(client, sent),
    close() {
      client.close();
      server.forceShutdown();
    },
  };
};

/** A failed call has only a status, and no headers. */
async function send(client: Client, { route, headers }: TestRequest): Promise<OpenResponse> {
  const call = client.makeServerStreamRequest(
    `/test.App/${route}`,
    encode,
    String,
    "hello",
    metadataOf(headers),
  );
  const messages = call.toArray().then((parts) => parts.join(""), String);
  return await new Promise((resolve) => {
    function begin(code: status, metadata: Metadata, body: Promise<string>): void {
      const [pushbackMs] = metadata.get("grpc-retry-pushback-ms");
      resolve({
        status: HTTP_STATUS[code] ?? code,
        cookies: metadata.get("set-cookie").map(String),
        retryAfter: pushbackMs === undefined ? undefined : String(Number(pushbackMs) / 1_000),
        cacheControl: metadata.get("cache-control")[0]?.toString(),
        header: (name) => metadata.get(name)[0]?.toString(),
        body,
        disconnect: call.cancel.bind(call),
      });
    }
    call.on("metadata", (metadata: Metadata) => {
      begin(status.OK, metadata, messages);
    });
    call.on("status", ({ code, details, metadata }: StatusObject) => {
      const refusal = { code: metadata.get("coatcheck-refusal")[0], message: details };
      begin(code, metadata, Promise.resolve(JSON.stringify(refusal)));
    });
  });
}

function metadataOf(headers: Readonly<Record<string, string>>): Metadata {
  const metadata = new Metadata();
  for (const [name, value] of Object.entries(headers)) metadata.set(name, value);
  return metadata;
}

function encode(text: string): Buffer {
  return Buffer.from(text);
}
