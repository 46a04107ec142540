import { readFileSync } from "node:fs";
import { createSecureServer } from "node:http2";

import type { SessionClient } from "@coatcheck/client";
import { forwardingHeaders } from "@coatcheck/client/http";
import { connectNodeAdapter } from "@connectrpc/connect-node";
import * as grpc from "@grpc/grpc-js";
import { expect, it, onTestFinished } from "vitest";

import { TestCa } from "../../kit/tls/certificates.ts";
import { Account } from "../web/frameworks/connect-service.ts";
import { onNode } from "../web/frameworks/http.ts";
import { openSite } from "../web/site.ts";
import { listen, runRecipe, type SentHeaders } from "./application.ts";
import { bind, dial } from "./frameworks/grpc.ts";
import { ACCOUNT, type Text } from "./frameworks/nice-grpc.ts";

type Tls = Record<"ca" | "cert" | "key", Buffer>;

const GATEWAY = { names: "URI:spiffe://shop/gateway" };
const DEVICE = { ipAddress: "203.0.113.7", userAgent: "Browser/1", deviceId: "d1" };
const MISMATCH = "UNAUTHENTICATED binding-mismatch";

async function serveGrpc(sessions: SessionClient, { ca, cert, key }: Tls) {
  const { auth, credentials } = await runRecipe<{
    auth: grpc.ServerInterceptor;
    credentials: grpc.ServerCredentials;
  }>("trust.ts", { sessions, ca, keyPair: { cert_chain: cert, private_key: key } }, "rpc.md");
  const server = new grpc.Server({ interceptors: [auth] });
  server.addService(ACCOUNT as unknown as grpc.ServiceDefinition, {
    upload(_call: unknown, done: grpc.sendUnaryData<Text>) {
      done(null, { value: "" });
    },
  });
  return await bind(server, credentials);
}

/** This server also lets unverified clients connect, so the recipe has to distrust them. */
async function serveConnect(sessions: SessionClient, tls: Tls) {
  const { options } = await runRecipe<{ options: object }>("trust.ts", { sessions }, "connect.md");
  const handler = connectNodeAdapter({
    ...options,
    routes: (router) => router.service(Account, { upload: () => Promise.resolve({}) }),
  });
  const lenient = { ...tls, requestCert: true, rejectUnauthorized: false };
  return new URL(await listen(createSecureServer(lenient, handler))).host;
}

it.for([
  ["grpc-js", serveGrpc, "UNAVAILABLE"],
  ["Connect", serveConnect, MISMATCH],
] as const)("%s trusts only the gateway's certificate", async ([, serve, ifUnverified]) => {
  const issuer = new TestCa();
  onTestFinished(issuer.remove.bind(issuer));
  const ca = readFileSync(issuer.path);
  const { browser, sessions } = await openSite(onNode, { binding: () => DEVICE });
  await browser.logIn({ policy: "bound" });
  let headers: SentHeaders = {};
  await browser.post((coatcheck) => (headers = forwardingHeaders(coatcheck)));
  const address = await serve(sessions, { ca, ...issuer.issue({ names: "DNS:localhost" }) });
  function callWith({ key, cert }: Partial<Tls>): Promise<unknown> {
    const open = dial(address, grpc.credentials.createSsl(ca, key, cert));
    const { call, outcome } = open("upload", headers);
    call.end();
    return outcome;
  }

  expect(await callWith(issuer.issue(GATEWAY))).toBe("OK");
  expect(await callWith(issuer.issue({ names: "URI:spiffe://shop/mail" }))).toBe(MISMATCH);
  expect(await callWith(issuer.selfSigned(GATEWAY))).toBe(ifUnverified);
  expect(await callWith({})).toBe(ifUnverified);
});
