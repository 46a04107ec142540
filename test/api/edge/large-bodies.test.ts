import { once } from "node:events";
import { connect } from "node:net";

import { describe, expect, it } from "vitest";

import { outcomeOf, startEdgeDeployment } from "./deployment.ts";

const GIGABYTE = "content-length: 1000000000";
const CHUNKED = "transfer-encoding: chunked";
const ROUTES = ["/v1/validate/user", "/v1/logout/user", "/v1/auth/user", "/healthz", "/none"];

/** Sends a request whose body never ends, and returns the response once the edge disconnects. */
async function send(
  address: string | undefined,
  head: readonly string[],
  body = "",
): Promise<string> {
  const socket = connect(Number(address?.split(":")[1]), "127.0.0.1");
  let received = "";
  socket.on("data", (data) => (received += String(data)));
  socket.write(`${[...head, "host: edge"].join("\r\n")}\r\n\r\n${body}`);
  // Closing a connection with an unread body causes a TCP reset.
  await once(socket, "close").catch(() => undefined);
  return received;
}

describe("a large request body", () => {
  it.each([
    ["declared", [GIGABYTE], ""],
    ["announced", [GIGABYTE, "expect: 100-continue"], ""],
    ["chunked", [CHUNKED], `3b9aca00\r\n${"x".repeat(1_100_000)}`],
  ])("gets 413 on every route and listener if it is %s", async (_, headers, body) => {
    const { http, metrics } = (await startEdgeDeployment()).edge.addresses;

    const replies = await Promise.all([
      ...ROUTES.map((route) => send(http, [`POST ${route} HTTP/1.1`, ...headers], body)),
      send(metrics, ["GET /metrics HTTP/1.1", ...headers], body),
    ]);

    expect(replies.map((reply) => reply.slice(0, 12))).toEqual(Array(6).fill("HTTP/1.1 413"));
  });

  it("still gets a decision if a proxy forwards only its Content-Length", async () => {
    const { edge, logIn } = await startEdgeDeployment();
    const head = [`authorization: Bearer ${await logIn()}`, "x-forwarded-method: POST", GIGABYTE];

    const replies = await Promise.all(
      ["GET", "HEAD", "POST"].map((method) =>
        send(edge.addresses.http, [`${method} /v1/auth/user HTTP/1.1`, ...head]),
      ),
    );

    for (const reply of replies) expect(reply).toMatch(/^HTTP\/1.1 200.*x-session-subject: ada/s);
  });

  it("gets a 413 that a client can read while it is still sending", async () => {
    const { url } = await startEdgeDeployment();

    const reply = fetch(`${url}/v1/validate/user`, { method: "POST", body: Buffer.alloc(30e6) });

    expect(await outcomeOf(reply)).toBe("413 bad-request");
  });
});
