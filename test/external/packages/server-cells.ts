// The recipes that need no build. test/adapters covers their behaviour on the locked versions.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { join } from "node:path";

import ts from "typescript";
import { WebSocket } from "ws";

import { filesUnder } from "../../kit/docs/files.ts";
import { compilableFragments } from "../../kit/docs/fragments.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";
import type { Cell } from "./cell.ts";
import { filesOf, installLatest, recipeCell, type Site } from "./recipe.ts";
import { type Sandbox, shell } from "./sandbox.ts";

interface Server {
  readonly name: string;
  /** The framework, and then the other packages that it needs. */
  readonly packages: readonly [string, ...string[]];
  /** Joins the page's code and the code that it leaves to the reader into one module. */
  readonly program: () => string | Promise<string>;
  /** A path that responds to a GET request with the user's name. @default "/me" */
  readonly path?: string;
  /** The path and the protocols of a WebSocket that is open at SIGTERM. */
  readonly socket?: readonly [string, ...string[]];
}

const CLIENT = `import { createSessionClient } from "@coatcheck/client";
  const sessions = createSessionClient({ target: "127.0.0.1:7443", credentials: "plaintext", tenantId: "acme", clientName: "shop" });
  const endpoint = { host: process.env.HOST, port: Number(process.env.PORT) };`;

const PROTO = `syntax = "proto3"; package shop;
  message Empty {} service Till { rpc Pay(Empty) returns (Empty); }`;

const SERVERS: readonly Server[] = [
  {
    name: "Hono",
    packages: ["hono", "@hono/node-server"],
    program: () => `${block("frameworks.md", "hono.ts")}
      import { serve } from "@hono/node-server";
      const server = serve({ fetch: app.fetch, hostname: endpoint.host, port: endpoint.port });
      ${block("frameworks.md", "shutdown.ts")}`,
  },
  {
    name: "Fastify",
    packages: ["fastify"],
    program: () => `import Fastify from "fastify";
      const app = Fastify();
      ${block("fastify.md", "sessions.ts")}
      ${block("fastify.md", "shutdown.ts")}
      await app.listen(endpoint);`,
  },
  {
    name: "Koa",
    packages: ["koa"],
    program: () => `${block("koa.md", "koa.ts")}
      import Koa from "koa";
      const server = new Koa().use(withSession).use(async (ctx) => {
        ctx.body = (await ctx.state.coatcheck.require()).subject;
      }).listen(endpoint);
      ${block("frameworks.md", "shutdown.ts")}`,
  },
  {
    name: "NestJS",
    packages: [
      "@nestjs/core",
      "@nestjs/common",
      "@nestjs/microservices",
      "@nestjs/platform-express",
      "@grpc/proto-loader",
      "reflect-metadata",
      "rxjs",
    ],
    program: async () => `${block("nestjs.md", "session.guard.ts")}
      import { Controller, Get, Module, Req, UseGuards } from "@nestjs/common";
      @Controller() @UseGuards(new SessionGuard())
      class Account { @Get("me") me(@Req() request) { return request.coatcheck.session.subject; } }
      @Module({ controllers: [Account] }) class AppModule {}
      ${block("nestjs.md", "main.ts")
        .replace(":5000", `:${await freePort()}`)
        .replace("listen(3000", "listen(endpoint.port")}
      ${block("nestjs.md", "shutdown.ts")}`,
  },
  {
    name: "tRPC",
    packages: ["@trpc/server"],
    program: () => `${block("trpc.md", "trpc.ts")}
      import { createHTTPServer } from "@trpc/server/adapters/standalone";
      const router = t.router({ me: userProcedure.query(({ ctx }) => ctx.session.subject) });
      const server = createHTTPServer({ router, createContext }).listen(endpoint);
      ${block("frameworks.md", "shutdown.ts")}`,
  },
  {
    name: "GraphQL Yoga",
    packages: [
      "graphql-yoga",
      "@graphql-yoga/plugin-response-cache",
      "graphql",
      "graphql-ws",
      "ws",
    ],
    program: () => `import { createSchema } from "graphql-yoga";
      const me = (_root, _args, { coatcheck }) => coatcheck.session.subject;
      const schema = createSchema({ typeDefs: "type Query { me: String }", resolvers: { Query: { me } } });
      const plugins = [];
      ${block("graphql.md", "graphql.ts")}
      server.listen(endpoint);
      ${block("frameworks.md", "shutdown.ts")}
      ${block("graphql.md", "shutdown.ts")}`,
    path: "/graphql?query={me}",
    socket: ["/graphql", "graphql-transport-ws"],
  },
  {
    name: "Socket.IO",
    packages: ["socket.io", "express"],
    program: () => `import { createServer } from "node:http";
      import { coatcheck } from "@coatcheck/client/express";
      import * as socketIo from "socket.io";
      const server = createServer().listen(endpoint);
      const io = new socketIo.Server(server);
      const middleware = coatcheck(sessions).require();
      ${block("socket-io.md", "sockets.ts")}
      io.engine.generateId = (request) => request.coatcheck.session.subject + crypto.randomUUID();
      ${block("socket-io.md", "shutdown.ts")}`,
    path: "/socket.io/?EIO=4&transport=polling",
    socket: ["/socket.io/?EIO=4&transport=websocket"],
  },
  {
    name: "Connect",
    packages: ["@connectrpc/connect", "@connectrpc/connect-node", "@bufbuild/protobuf"],
    program: () => `import { createServer } from "node:http";
      import { create, createFileRegistry } from "@bufbuild/protobuf";
      import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
      const file = create(FileDescriptorProtoSchema, {
        name: "shop.proto", package: "shop", syntax: "proto3",
        messageType: [{ name: "User", field: [{ name: "name", jsonName: "name", number: 1, type: 9 }] }],
        // A method without side effects accepts GET.
        service: [{ name: "Account", method: [{ name: "Me", inputType: ".shop.User", outputType: ".shop.User", options: { idempotencyLevel: 1 } }] }],
      });
      const routes = (router) => router.service(createFileRegistry(file, () => undefined).getService("shop.Account"), { me });
      ${block("connect.md", "connect.ts")}
      const server = createServer(handler).listen(endpoint);
      ${block("frameworks.md", "shutdown.ts")}`,
    path: "/shop.Account/Me?encoding=json&message={}",
  },
];

/** One installation serves all, because it takes longer than their checks. */
const PACKAGES = [...SERVERS.flatMap(({ packages }) => packages), "@types/express", "@types/ws"];
const PAGES = /\/(?:frameworks|fastify|koa|nestjs|trpc|graphql|socket-io|connect)\.md$/;

export const SERVER_CELLS: readonly Cell[] = [
  ...SERVERS.map((server) =>
    recipeCell({
      name: server.name,
      framework: server.packages[0],
      packages: PACKAGES,
      files: async () => ({ "app.mjs": compile(await server.program()), "shop.proto": PROTO }),
      start: "node app.mjs",
      check: (site) => check(site, server),
    }),
  ),
  { name: "Recipe: the servers' types", run: checkTypes },
];

/** Compiles every fragment of the pages, each in a file that is named after its location. */
async function checkTypes(sandbox: Sandbox): Promise<void> {
  const pages = filesUnder("docs/sdk", ".md").filter(({ path }) => PAGES.test(path));
  const files = compilableFragments(pages).map(
    ({ location, code }) => [`${location.replaceAll(/\W/g, "-")}.mts`, code] as const,
  );
  const project = await installLatest(sandbox, PACKAGES);
  const folder = await sandbox.folderWith(Object.fromEntries(files), project);
  const options = "--strict --module nodenext --types node --skipLibCheck --experimentalDecorators";
  await shell(`tsc --noEmit ${options} *.mts`, folder, [join(project, "node_modules/.bin")]);
}

function block(page: string, file: string): string {
  return filesOf(page)[file] ?? assert.fail(`${page} has no block for ${file}`);
}

/** Node cannot run NestJS's decorators. This also shortens the shutdown's grace period. */
function compile(program: string): string {
  const { ModuleKind, ScriptTarget } = ts;
  return ts.transpile(`${CLIENT}\n${program.replace("10_000", "100")}`, {
    module: ModuleKind.ESNext,
    target: ScriptTarget.ES2022,
    experimentalDecorators: true,
  });
}

/** A user is served until a revocation, and a guest is refused. Leaves connections open for SIGTERM. */
async function check({ url, sessions }: Site, server: Server): Promise<void> {
  const { path = "/me", socket } = server;
  async function headersOf(subject: string) {
    return { cookie: `__Host-session=${(await sessions.create({ subject })).token.reveal()}` };
  }
  async function get(headers = {}): Promise<[number, boolean]> {
    const response = await fetch(url + path, { headers });
    return [response.status, (await response.text()).includes("grace")];
  }
  // A server's `close` waits for an unfinished request, as it does for an event stream.
  const unfinished = connect(Number(new URL(url).port), "127.0.0.1");
  unfinished.on("error", () => undefined).write("GET / HTTP/1.1\r\n");
  const grace = await headersOf("grace");

  assert.deepEqual(await get(grace), [200, true]);
  assert.deepEqual(await get(), [401, false]);
  await sessions.revokeSubject("grace");
  await eventually(async () => (await get(grace))[0] === 401);

  if (socket === undefined) return;
  const [socketPath, ...protocols] = socket;
  const headers = await headersOf("ada");
  await once(new WebSocket(url + socketPath, protocols, { headers }), "open");
}
