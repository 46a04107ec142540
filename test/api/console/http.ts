import { once } from "node:events";
import { type IncomingMessage, type OutgoingHttpHeaders, request } from "node:http";
import { text } from "node:stream/consumers";

import type { RunningConsole } from "./deployment.ts";

export interface SendOptions {
  readonly method?: string;
  readonly headers?: OutgoingHttpHeaders;
  readonly body?: string;
}

interface Received {
  readonly status: number | undefined;
  readonly headers: IncomingMessage["headers"];
  readonly body: string;
}

interface OpenConsole {
  readonly key: string;
  readonly headers: { readonly authorization: string };
  readonly call: (name: string, body?: object) => Promise<Record<string, unknown>>;
}

export async function send(
  port: number,
  path: string,
  { body, ...sent }: SendOptions = {},
): Promise<Received> {
  const outgoing = request({
    host: "127.0.0.1",
    port,
    path,
    method: "POST",
    agent: false,
    ...sent,
  });
  const [response] = (await once(outgoing.end(body), "response")) as [IncomingMessage];
  return { status: response.statusCode, headers: response.headers, body: await text(response) };
}

/** Redeems the launch secret, as the page does. */
export async function open({
  port,
  secret,
}: Pick<RunningConsole, "port" | "secret">): Promise<OpenConsole> {
  const opened = await send(port, "/api/open", { headers: { authorization: `Bearer ${secret}` } });
  const { key } = JSON.parse(opened.body) as { key: string };
  const headers = { authorization: `Bearer ${key}` };
  async function call(name: string, body: object = {}): Promise<Record<string, unknown>> {
    const response = await send(port, `/api/${name}`, { headers, body: JSON.stringify(body) });
    return JSON.parse(response.body) as Record<string, unknown>;
  }
  return { key, headers, call };
}
