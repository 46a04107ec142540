import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import type { Socket } from "node:net";

import { coatcheckOf } from "@coatcheck/client/grpc";
import { createTRPCClient, httpBatchLink, httpBatchStreamLink } from "@trpc/client";
import { Metadata } from "nice-grpc";
import { describe, expect, it } from "vitest";

import { eventually } from "../../kit/time/eventually.js";
import { startApplication } from "./application.js";
import { serveNiceGrpc } from "./frameworks/nice-grpc.js";
import { type Router, serveTrpc } from "./frameworks/trpc.js";
import { serveYoga, socketClient } from "./frameworks/yoga.js";

describe("nice-grpc", () => {
  it("gives concurrent calls their own sessions, whatever marker they send", async () => {
    const { application, admin, bearer } = await startApplication();
    const bob = `Bearer ${(await admin.create({ subject: "bob" })).token.reveal()}`;
    let arrived = 0;
    const client = await serveNiceGrpc(application.sessions, {
      async me(_request, context) {
        arrived += 1;
        await eventually(() => arrived === 2);
        return { value: coatcheckOf(context).session?.subject ?? "" };
      },
    });

    const responses = [bearer.authorization, bob].map((authorization) => {
      const metadata = Metadata({ authorization, "coatcheck-call-bin": Buffer.alloc(0) });
      return client.me({ value: "" }, { metadata });
    });

    expect(await Promise.all(responses)).toEqual([{ value: "ada" }, { value: "bob" }]);
  });

  it("names the remedy if the interceptor is missing, even if the caller sent a marker", () => {
    for (const metadata of [Metadata(), Metadata({ "coatcheck-call-bin": Buffer.alloc(0) })])
      expect(() => coatcheckOf({ metadata })).toThrow("Install the coatcheck() interceptor");
  });
});

it("refuses a tRPC call whose body was held back past a revocation", async () => {
  const { application, bearer } = await startApplication();
  const { sessions } = application;
  const { url } = await serveTrpc(application);
  const headers = { ...bearer, "content-type": "application/json" };
  const held = request(`${url}/echo`, { method: "POST", headers });
  held.write('"he');
  await eventually(() => sessions.status().counters.misses > 0);
  await sessions.validate(bearer.authorization.slice("Bearer ".length));

  await sessions.revokeSubject("ada");
  const [response] = (await once(held.end('ld"'), "response")) as [IncomingMessage];

  expect(response.statusCode).toBe(401);
  expect((await response.toArray()).join("")).toContain("UNAUTHORIZED");
});

it("logs in through tRPC's batch link, but not through its streaming link", async () => {
  const { application, cookie: headers } = await startApplication();
  const { url } = await serveTrpc(application);
  const batching = createTRPCClient<Router>({ links: [httpBatchLink({ url, headers })] });
  const streaming = createTRPCClient<Router>({ links: [httpBatchStreamLink({ url, headers })] });
  application.during = (coatcheck) => coatcheck.login({ subject: "bob" });

  await expect(streaming.me.mutate()).rejects.toThrow("already sent");
  expect(await batching.me.mutate()).toBe("bob");
});

describe("Yoga", () => {
  it("takes a browser's token from the connection parameters", async () => {
    const { application, bearer: connectionParams } = await startApplication();
    const client = socketClient((await serveYoga(application)).url, {}, { connectionParams });

    expect((await client.iterate({ query: "{ me }" }).next()).value).toEqual({
      data: { me: "ada" },
    });
  });

  it("keeps nothing of a socket's finished subscriptions, and refuses its operations after a revocation", async () => {
    const { application, bearer, followers } = await startApplication();
    const { server, url } = await serveYoga(application);
    const connected = once(server, "connection") as Promise<[Socket]>;
    const client = socketClient(url, bearer);
    async function subscribe(): Promise<number[]> {
      const results = client.iterate({ query: "subscription { feed }" });
      await eventually(() => followers() === 1);
      await results.return?.();
      await eventually(() => followers() === 0);
      const [socket] = await connected;
      return ["close", "error"].map((name) => socket.listenerCount(name));
    }

    expect(await subscribe()).toEqual(await subscribe());

    await expect(client.iterate({ query: "{" }).next()).rejects.toMatchObject([
      { message: expect.stringContaining("Syntax Error") as unknown },
    ]);
    await application.sessions.revokeSubject("ada");
    await expect(client.iterate({ query: "{ __typename }" }).next()).rejects.toMatchObject([
      { extensions: { code: "UNAUTHENTICATED" } },
    ]);
  });

  it("lets no other origin read a query with a cookie, and responds with the refusal's status", async () => {
    const { application, cookie } = await startApplication();
    const query = `${(await serveYoga(application)).url}?query={me}`;

    const response = await fetch(query, { headers: { ...cookie, origin: "https://evil.example" } });

    expect([response.status, response.headers.get("access-control-allow-origin")]).toEqual([
      200,
      null,
    ]);
    expect((await fetch(query)).status).toBe(401);
  });
});
