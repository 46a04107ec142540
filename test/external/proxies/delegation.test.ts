// A visitor sends a job's delegation token through each sample proxy, to a service that accepts one.

import { connect } from "node:net";
import { text } from "node:stream/consumers";

import { coatcheck } from "@coatcheck/client/express";
import express from "express";
import { describe, expect, it } from "vitest";

import { delegated } from "../../kit/deployment/delegation.ts";
import type { ProxyName } from "../../kit/reverse-proxies/start-proxy.ts";
import { ALL_PROXIES } from "./backend.ts";
import { deploy, RULES } from "./deployment.ts";

const UPGRADE = ["Connection: upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13"];

async function start(name: ProxyName) {
  const service = express();
  const { port, sessions, logIn, configure } = await deploy(name, { service });
  /** The user and the Authorization headers of each request that reached the service. */
  const seen: string[] = [];
  service.use(coatcheck(sessions, { acceptDelegation: true }), (req, res) => {
    seen.push([req.coatcheck.session?.subject, req.headersDistinct["authorization"]].join(" "));
    res.end();
  });
  async function statusOf(path: string, lines: readonly string[]): Promise<string> {
    const socket = connect(port, "127.0.0.1");
    const head = [`GET ${path} HTTP/1.1`, "Host: a", "Connection: close", ...lines, "\r\n"];
    socket.write(head.join("\r\n"), "latin1");
    return (await text(socket)).slice(9, 12);
  }
  const job = await delegated(sessions, await logIn({ subject: "bob" }));
  const bearer = `Authorization: Bearer ${job}`;
  const requests = [
    ["/public/", [bearer]],
    ["/", [bearer, `Cookie: __Host-session=${await logIn()}`]],
    ["/public/", [bearer, ...UPGRADE]],
    ["/public/", [`authorization:  bEARER  \t${job}`]],
    ["/public/", [`Authorization: Bearer \u00a0${job}`]],
  ] as const;
  const repeated = [
    [bearer, "Authorization: Basic YTpi"],
    ["Authorization: Basic YTpi", bearer],
  ];
  // Without either option, the service acts for the job's user.
  configure({ rules: RULES, refuse_delegation: false });
  await statusOf("/public/", [bearer]);
  expect(seen.splice(0)).toEqual([`bob Bearer ${job}`]);
  return { configure, statusOf, seen, requests, repeated };
}

describe.each(ALL_PROXIES)("a delegation token through %s", (name) => {
  // nginx itself responds with 400 to repeated Authorization headers.
  const isRejected = name === "nginx";

  it("is removed by strip_token", async () => {
    const { configure, statusOf, seen, requests, repeated } = await start(name);

    configure({ rules: RULES, strip_token: true, refuse_delegation: false });

    for (const [path, lines] of requests) expect(await statusOf(path, lines)).toBe("200");
    expect(seen.splice(0)).toEqual(requests.map(() => " "));
    for (const lines of repeated) {
      expect(await statusOf("/public/", lines)).toBe(isRejected ? "400" : "200");
    }
    expect(seen.join()).not.toMatch(/bob|ccd1_/);
  });

  it("is refused by default", async () => {
    const { configure, statusOf, seen, requests, repeated } = await start(name);

    configure({ rules: RULES });

    for (const [path, lines] of requests) expect(await statusOf(path, lines)).toBe("403");
    for (const lines of repeated) {
      expect(await statusOf("/public/", lines)).toBe(isRejected ? "400" : "403");
    }
    expect(seen).toEqual([]);
  });
});
