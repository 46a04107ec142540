// The same application on the adapters that offer only `coatcheck`.

import type { RequestListener } from "node:http";

import type { SessionClient } from "@coatcheck/client";
import type { GateOptions, LoginOptions, RequestSession } from "@coatcheck/client/express";
import { getRequestListener } from "@hono/node-server";
import express from "express";
import fastify from "fastify";

import type { SharedContext } from "./context.ts";
import type { Exchange, Handle, User, View } from "./exchange.ts";
import type { Adapter, Operation } from "./program.ts";

interface PlainInstance {
  readonly adapter: Exclude<Adapter, "express-session">;
  readonly sessions: SessionClient;
  readonly options: Pick<GateOptions<unknown>, "cookie" | "rotation" | "imported" | "clock">;
  readonly termsOf: (user: User | undefined) => Partial<LoginOptions> | undefined;
  readonly inspect: (coatcheck: RequestSession) => Partial<View>;
}

const SUPPORTED: readonly Operation["do"][] = [
  "write",
  "delete",
  "reload",
  "login",
  "assign-user",
  "logout",
  "destroy",
  "rotate",
];

/** The exchange and the instance of each path. */
const served = new Map<string, readonly [Exchange, PlainInstance]>();
/** Starting Fastify takes longer than a program, so programs with equal options share listeners. */
const listeners = new WeakMap<SessionClient, Map<string, RequestListener>>();

export async function servePlain(
  { sdk }: SharedContext,
  exchange: Exchange,
  instance: PlainInstance,
): Promise<RequestListener> {
  const byOptions = listeners.get(instance.sessions) ?? new Map<string, RequestListener>();
  const key = JSON.stringify([instance.adapter, { ...instance.options, clock: 0 }]);
  const listener = byOptions.get(key) ?? (await createListener(sdk, instance));
  listeners.set(instance.sessions, byOptions.set(key, listener));
  return (request, response) => {
    served.set(request.url ?? "", [exchange, instance]);
    response.once("close", () => served.delete(request.url ?? ""));
    listener(request, response);
  };
}

async function createListener(
  sdk: SharedContext["sdk"],
  { adapter, sessions, options }: PlainInstance,
): Promise<RequestListener> {
  if (adapter === "express") {
    const auth = sdk.express.coatcheck(sessions, options);
    return express()
      .set("trust proxy", true)
      .set("env", "test")
      .use(auth, async (request, response) => {
        response.send(await handle(request.url, request.coatcheck));
      })
      .use(auth.refusals);
  }
  if (adapter === "fastify") {
    const app = fastify({ trustProxy: true });
    await app.register(sdk.fastify.coatcheck(sessions, options));
    await app.all("/*", (request) => handle(request.url, request.coatcheck)).ready();
    return app.routing.bind(app);
  }
  const auth = sdk.fetch.coatcheck(sessions, {
    ...options,
    binding: ({ headers }) => ({ ipAddress: headers.get("x-forwarded-for") }),
    onError: () => new Response(null, { status: 500 }),
  });
  const wrapped = auth.wrap(
    async (request, coatcheck) =>
      new Response(await handle(new URL(request.url).pathname, coatcheck)),
  );
  const listener = getRequestListener(wrapped, { overrideGlobalObjects: false });
  return (request, response) => {
    listener(request, response).catch(() => response.destroy());
  };
}

async function handle(path: string, coatcheck: RequestSession): Promise<string> {
  const [exchange, instance] = served.get(path) ?? [];
  if (exchange !== undefined && instance !== undefined)
    await exchange.handle(handleOf(coatcheck, instance));
  if (exchange?.step.respond === "error") throw new Error("planned");
  return "ok";
}

function handleOf(coatcheck: RequestSession, { inspect, termsOf }: PlainInstance): Handle {
  return {
    view: () => {
      const user = coatcheck.anySession?.attributes.get("user");
      return {
        data: {},
        user: user === undefined ? undefined : (JSON.parse(user) as User),
        ...inspect(coatcheck),
      };
    },
    supports: (operation) => {
      const needsUser = "user" in operation && operation.user === "same";
      if (needsUser && coatcheck.anySession?.attributes.has("user") !== true) return false;
      return SUPPORTED.includes(operation.do);
    },
    apply: async (operation, user) => {
      if (user !== undefined) {
        const attributes = { user: JSON.stringify(user) };
        await coatcheck.login({
          policy: "long",
          ...termsOf(user),
          subject: String(user.id),
          attributes,
        });
      } else if ("key" in operation) {
        await coatcheck.ensureAnySession();
        const { key } = operation;
        await coatcheck.update(
          operation.do === "write" ? { set: { [key]: "1" } } : { remove: [key] },
        );
      } else if (operation.do === "rotate") await coatcheck.rotate({ trigger: operation.trigger });
      else await (operation.do === "reload" ? coatcheck.require() : coatcheck.logout());
    },
  };
}
