// One process of a chain: gateways, or replicas of a gRPC service. Each has its own guard and port.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { promisify } from "node:util";

import {
  type sendUnaryData,
  Server,
  ServerCredentials,
  type ServerUnaryCall,
  status,
} from "@grpc/grpc-js";
import express, { type NextFunction, type Request, type Response } from "express";

import { type Callee, connectTo, GET, type Query, type Users } from "../chain/contract.ts";
import {
  type Guard,
  type GuardOptions,
  GUARDS,
  type RoundTrips,
  type Variant,
} from "../chain/guards.ts";
import { serveCalls } from "./serve-calls.ts";

type Failure = Error & { readonly status?: number; readonly code?: unknown };

interface HopOptions extends GuardOptions {
  readonly variant: Variant;
  readonly directory: string;
  /** The ports of the next service's replicas. The last service has none. */
  readonly nextPorts: readonly number[];
}

const guards: Guard[] = [];
/** The servers of a process share their connections to the next service. */
let callee: Callee | undefined;

async function prepare(options: HopOptions): Promise<Guard> {
  const guard = await GUARDS[options.variant](options);
  guards.push(guard);
  callee ??= connectTo(options.directory, options.nextPorts);
  return guard;
}

function callNext(headers: Record<string, string>, query: Query): Promise<Users> {
  return (callee ?? assert.fail())(headers, query);
}

/** Responds with 401 if any hop refused the session, 502 if a service failed, and otherwise 503. */
// eslint-disable-next-line max-params, @typescript-eslint/no-unused-vars -- Express needs all four.
function refuse(error: Failure, _request: Request, response: Response, _next: NextFunction): void {
  const isRefused = error.status === 401 || error.code === status.UNAUTHENTICATED;
  const failure = typeof error.code === "number" ? 502 : 503;
  response.status(isRefused ? 401 : failure).send(error.message);
}

const calls = {
  /** Starts a gateway, and returns its port. */
  async gateway(options: HopOptions): Promise<number> {
    const guard = await prepare(options);
    const { all, required } = guard.middleware?.() ?? { all: [], required: [] };
    const app = express();
    for (const middleware of all) app.use(middleware);
    app.all("/orders/:orders/:billing", ...required, async (request, response) => {
      if (request.method === "POST") await (guard.change?.(request) ?? assert.fail());
      const replicas = [request.params["orders"], request.params["billing"]].map(Number);
      response.json(await callNext(await guard.headersOf(request), { replicas }));
    });
    app.post("/login/:user{/:role}", async (request, response) => {
      const { user, role } = request.params;
      await guard.login(request, response, user);
      if (role !== undefined) await (guard.setRole?.(user, role) ?? assert.fail());
      response.json({});
    });
    app.post("/logout", async (request, response) => {
      await guard.logout(request, response);
      response.json({});
    });
    // Reveals the internal credential, so that the scenario can replay it after a logout.
    app.get("/headers", ...required, async (request, response) => {
      response.json(await guard.headersOf(request));
    });
    app.use(refuse);
    const server = app.listen(0, "127.0.0.1");
    server.keepAliveTimeout = 0;
    await once(server, "listening");
    return (server.address() as AddressInfo).port;
  },

  /** Starts a replica of a service, and returns its port. */
  async service(options: HopOptions): Promise<number> {
    const { directory } = options;
    const guard = await prepare(options);
    async function respond(call: ServerUnaryCall<Query, Users>): Promise<Users> {
      const { user, headers } = await guard.callerOf(call);
      if (call.request.replicas.length === 0) return [user];
      return [user, ...(await callNext(headers(), call.request))];
    }
    function get(call: ServerUnaryCall<Query, Users>, done: sendUnaryData<Users>): void {
      respond(call).then((users) => {
        done(null, users);
      }, done);
    }
    const server = new Server({ interceptors: guard.interceptor ? [guard.interceptor()] : [] });
    server.addService({ get: GET }, { get });
    const identity = {
      cert_chain: readFileSync(`${directory}/certificates/services.pem`),
      private_key: readFileSync(`${directory}/secrets/services.key`),
    };
    const tls = ServerCredentials.createSsl(null, [identity]);
    return await promisify(server.bindAsync.bind(server))("127.0.0.1:0", tls);
  },

  /** Sends further calls to other replicas of the next service. */
  reconnect(directory: string, nextPorts: readonly number[]): void {
    callee = connectTo(directory, nextPorts);
  },

  roundTrips: (): RoundTrips[] => guards.map((guard) => guard.roundTrips()),
};
export type ChainHop = typeof calls;
serveCalls(calls);
