// One process of the chain in `whole-system`: the gateway, or a replica of a gRPC service.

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

import { connectTo, GET, type Query, type Users } from "../chain/contract.js";
import { type GuardOptions, GUARDS, type Variant } from "../chain/guards.js";
import { serveCalls } from "./serve-calls.js";

type Failure = Error & { readonly status?: number; readonly code?: unknown };

interface HopOptions extends GuardOptions {
  readonly variant: Variant;
  readonly directory: string;
  /** The ports of the next service's replicas. The last service has none. */
  readonly nextPorts: readonly number[];
}

/** Responds with 401 if any hop refused the session, and with 503 after any other failure. */
// eslint-disable-next-line max-params, @typescript-eslint/no-unused-vars -- Express needs all four.
function refuse(error: Failure, _request: Request, response: Response, _next: NextFunction): void {
  const isRefused = error.status === 401 || error.code === status.UNAUTHENTICATED;
  response.status(isRefused ? 401 : 503).send(error.message);
}

/** Each function starts a server, and returns its port. */
const calls = {
  async gateway(options: HopOptions): Promise<number> {
    const guard = await GUARDS[options.variant](options);
    const orders = connectTo(options.directory, options.nextPorts);
    const { all, required } = guard.middleware?.() ?? { all: [], required: [] };
    const app = express();
    for (const middleware of all) app.use(middleware);
    app.get("/orders{/:replica}", ...required, async (request, response) => {
      const { replica } = request.params;
      const query = { replica: replica === undefined ? undefined : Number(replica) };
      response.json(await orders(await guard.headersOf(request), query));
    });
    app.post("/login/:user", async (request, response) => {
      await guard.login(request, response, request.params.user);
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

  async service(options: HopOptions): Promise<number> {
    const { variant, directory, nextPorts } = options;
    const guard = await GUARDS[variant](options);
    const next = nextPorts.length > 0 ? connectTo(directory, nextPorts) : undefined;
    async function respond(call: ServerUnaryCall<Query, Users>): Promise<Users> {
      const { user, headers } = await guard.callerOf(call);
      if (next === undefined || call.request.isLocal === true) return [user];
      return [user, ...(await next(headers(), call.request))];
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
};
export type ChainHop = typeof calls;
serveCalls(calls);
