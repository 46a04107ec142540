import { createServer as createHttp1 } from "node:http";
import { createServer as createHttp2 } from "node:http2";

import type { SessionClient } from "@coatcheck/client";
import { coatcheckOf } from "@coatcheck/client/connect";
import {
  type Client,
  Code,
  ConnectError,
  type ConnectRouter,
  createClient,
  type ServiceImpl,
} from "@connectrpc/connect";
import {
  type connectNodeAdapter,
  createConnectTransport,
  createGrpcTransport,
  createGrpcWebTransport,
} from "@connectrpc/connect-node";

import { Account } from "../../web/frameworks/connect-service.ts";
import { type Framework, listen, runRecipe } from "../application.ts";

export const PROTOCOLS = {
  Connect: createConnectTransport,
  gRPC: createGrpcTransport,
  "gRPC-Web": createGrpcWebTransport,
};

export const GRPC_CODES = {
  unauthenticated: Code.Unauthenticated,
  forbidden: Code.PermissionDenied,
  conflict: Code.Aborted,
  unavailable: Code.Unavailable,
  internal: Code.Internal,
};

interface Transport {
  readonly protocol?: keyof typeof PROTOCOLS;
  readonly httpVersion?: "1.1" | "2";
}

/** Serves these methods with the manual's set-up. `me` defaults to the manual's method. */
export async function serveConnect(
  sessions: SessionClient,
  methods: Partial<ServiceImpl<typeof Account>>,
  { protocol = "Connect", httpVersion = "2" }: Transport = {},
): Promise<Client<typeof Account> & { baseUrl: string }> {
  function routes(router: ConnectRouter): void {
    router.service(Account, { me: (...call) => ({ value: me(...call).name }), ...methods });
  }
  const { handler, me } = await runRecipe<{
    handler: ReturnType<typeof connectNodeAdapter>;
    me: (...call: unknown[]) => { name: string };
  }>("connect.ts", { sessions, routes }, "connect.md");
  const baseUrl = await listen(httpVersion === "2" ? createHttp2(handler) : createHttp1(handler));
  const options = { baseUrl, httpVersion, useHttpGet: true };
  return { ...createClient(Account, PROTOCOLS[protocol](options)), baseUrl };
}

export function onConnect(transport: Transport): Framework {
  return async (application) => {
    const client = await serveConnect(
      application.sessions,
      {
        me: async (_request, context) => ({ value: await application.me(coatcheckOf(context)) }),
        async *feed(_request, { signal }) {
          for await (const value of application.feed(signal)) yield { value };
        },
      },
      transport,
    );
    return {
      codes: GRPC_CODES,
      codeOf: (error) => ConnectError.from(error).code,
      me: async (headers) => (await client.me({}, { headers })).value,
      async feed(headers, onItem, signal) {
        for await (const { value } of client.feed({}, { headers, signal })) onItem(value);
      },
    };
  };
}
