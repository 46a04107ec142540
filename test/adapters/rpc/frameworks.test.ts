import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { createRequire } from "node:module";
import type { Socket } from "node:net";

import { coatcheckOf } from "@coatcheck/client/grpc";
import { createTRPCClient, httpBatchLink, httpBatchStreamLink, routerType } from "@trpc/client";
import { Metadata } from "nice-grpc";
import { describe, expect, it } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { eventsOf, runRecipe, type SentHeaders, startApplication } from "./application.ts";
import { serveNiceGrpc } from "./frameworks/nice-grpc.ts";
import { type Router, serveTrpc } from "./frameworks/trpc.ts";
import { serveYoga, socketClient } from "./frameworks/yoga.ts";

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
  const batching = createTRPCClient({
    router: routerType<Router>(),
    links: [httpBatchLink({ url, headers })],
  });
  const streaming = createTRPCClient({
    router: routerType<Router>(),
    links: [httpBatchStreamLink({ url, headers })],
  });
  application.during = (coatcheck) => coatcheck.login({ subject: "bob" });

  await expect(streaming.me.mutate()).rejects.toThrow("already sent");
  expect(await batching.me.mutate()).toBe("bob");
});

describe("tRPC's onError", () => {
  it("sees the code of a refusal from the context, the middleware and any procedure", async () => {
    const { application, bearer, cookie, outage } = await startApplication();
    const { url, reported } = await serveTrpc(application);
    async function call(name: "me" | "open", headers: SentHeaders): Promise<string[]> {
      const client = createTRPCClient({
        router: routerType<Router>(),
        links: [httpBatchLink({ url, headers })],
      });
      await expect(client[name].mutate()).rejects.toThrow();
      return reported.splice(0);
    }

    expect(await call("me", {})).toEqual(["UNAUTHORIZED"]);
    expect(await call("open", {})).toEqual(["UNAUTHORIZED"]);
    expect(await call("me", { ...cookie, origin: "https://evil.example" })).toEqual(["FORBIDDEN"]);
    application.during = (coatcheck) => coatcheck.require({ minAal: 3 });
    expect(await call("me", bearer)).toEqual(["FORBIDDEN"]);
    application.during = () => Promise.reject(new Error("The handler is broken on purpose"));
    expect(await call("me", bearer)).toEqual(["INTERNAL_SERVER_ERROR"]);
    await outage();
    expect(await call("me", bearer)).toEqual(["SERVICE_UNAVAILABLE"]);
  });

  it("sees a revocation during a subscription, and no error if the client leaves", async () => {
    const { application, bearer: headers, revoke, followers } = await startApplication();
    const { url, reported } = await serveTrpc(application);
    const left = new AbortController();
    await fetch(`${url}/feed`, { headers, signal: left.signal });
    await eventually(() => application.subscribers === 1);
    left.abort();
    await eventually(() => followers() === 0);
    const response = await fetch(`${url}/feed`, { headers });

    await revoke();

    const events = [];
    for await (const { data } of eventsOf(response)) events.push(data);
    expect(events.join()).toContain("UNAUTHORIZED");
    expect(reported).toEqual(["UNAUTHORIZED"]);
  });

  it("sees a revocation during a streaming query, which ends", async () => {
    const { application, bearer: headers, revoke, followers } = await startApplication();
    const { url, reported } = await serveTrpc(application);
    const client = createTRPCClient({
      router: routerType<Router>(),
      links: [httpBatchStreamLink({ url, headers })],
    });
    const pages = (await client.pages.query())[Symbol.asyncIterator]();
    expect(followers()).toBe(1);

    await revoke();

    await expect(pages.next()).rejects.toMatchObject({ data: { code: "UNAUTHORIZED" } });
    expect(reported).toEqual(["UNAUTHORIZED"]);
  });
});

describe("Yoga with the response cache", () => {
  const { useResponseCache } = createRequire(import.meta.url)(
    "@graphql-yoga/plugin-response-cache",
  ) as { useResponseCache: (options: object) => unknown };

  async function manualsCache(): Promise<unknown[]> {
    return (await runRecipe<{ plugins: unknown[] }>("cache.ts", {}, "graphql.md")).plugins;
  }

  it.for([
    ["the manual's key", manualsCache],
    ["one key for all users", () => [useResponseCache({ session: () => null })]],
  ] as const)("serves nothing to a revoked or missing token, with %s", async ([, plugins]) => {
    const { application, bearer } = await startApplication();
    const query = `${(await serveYoga(application, await plugins())).url}?query={me}`;
    let executions = 0;
    application.during = () => (executions += 1);
    const etag = (await fetch(query, { headers: bearer })).headers.get("etag") ?? "";
    expect(await (await fetch(query, { headers: bearer })).json()).toEqual({ data: { me: "ada" } });
    expect([executions, etag]).toEqual([1, expect.stringMatching(/./)]);

    await application.sessions.revokeSubject("ada");

    const statuses = [];
    for (const headers of [bearer, {}, { ...bearer, "if-none-match": etag }])
      statuses.push((await fetch(query, { headers })).status);
    expect(statuses).toEqual([401, 401, 401]);
  });

  it("keeps users apart, and serves the WebSocket", async () => {
    const { application, admin, bearer } = await startApplication();
    const { url } = await serveYoga(application, await manualsCache());
    const { token } = await admin.create({ subject: "bob" });

    for (const [me, headers] of Object.entries({
      ada: bearer,
      bob: { authorization: `Bearer ${token.reveal()}` },
    })) {
      const overSocket = await socketClient(url, headers).iterate({ query: "{ me }" }).next();
      const overHttp = await fetch(`${url}?query={me}`, { headers });
      expect([overSocket.value, await overHttp.json()]).toEqual([
        { data: { me } },
        { data: { me } },
      ]);
    }
  });

  it("refuses a cached query whose body was held back past a revocation", async () => {
    const { application, bearer } = await startApplication();
    const { server, url } = await serveYoga(application, await manualsCache());
    await fetch(`${url}?query={me}`, { headers: bearer });
    const headers = { ...bearer, "content-type": "application/json" };
    const held = request(url, { method: "POST", headers });
    held.write('{"query":');
    await once(server, "request");

    await application.sessions.revokeSubject("ada");
    const [response] = (await once(held.end('"{me}"}'), "response")) as [IncomingMessage];

    expect(response.resume().statusCode).toBe(401);
  });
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
    const client = socketClient(url, bearer, { lazyCloseTimeout: 120_000 });
    async function subscribe(): Promise<number[]> {
      const results = client.iterate({ query: "subscription { feed }" });
      await eventually(() => application.subscribers === 1);
      await results.return?.();
      await eventually(() => application.subscribers === 0);
      expect(followers()).toBe(1);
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
