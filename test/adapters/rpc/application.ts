import { EventEmitter, on, once } from "node:events";
import { createRequire } from "node:module";
import type { AddressInfo, Server, Socket } from "node:net";

import type { SessionClient, SessionClientOptions } from "@coatcheck/client";
import * as forConnect from "@coatcheck/client/connect";
import * as forGrpc from "@coatcheck/client/grpc";
import * as forNode from "@coatcheck/client/http";
import { onTestFinished } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";
import { recipe, runModule } from "../web/manual.ts";

export type SentHeaders = Record<string, string>;

/** The handlers that each framework serves. */
export class Application {
  readonly #events = new EventEmitter();
  readonly sessions: SessionClient;
  /** Runs in the unary handler, before it requires a user. */
  during: (coatcheck: forNode.RequestSession) => unknown = () => undefined;

  constructor(sessions: SessionClient) {
    this.sessions = sessions;
  }

  /** The number of handlers that are waiting for an item. */
  get subscribers(): number {
    return this.#events.listenerCount("item");
  }

  async me(coatcheck: forNode.RequestSession): Promise<string> {
    await this.during(coatcheck);
    return (await coatcheck.require()).subject;
  }

  subscribe(signal?: AbortSignal): AsyncIterable<[string]> {
    return on(this.#events, "item", { signal, close: ["end"] }) as AsyncIterable<[string]>;
  }

  async *feed(signal?: AbortSignal): AsyncIterable<string> {
    for await (const [item] of this.subscribe(signal)) yield item;
  }

  emit(...event: ["item", string] | ["end"]): void {
    this.#events.emit(event[0], event[1]);
  }
}

/** A framework's own client, connected to a server that the manual's recipe has set up. */
interface Caller {
  me(headers: SentHeaders): Promise<string>;
  /** Resolves when the stream ends normally. `signal` makes the client leave. */
  feed(headers: SentHeaders, onItem: (item: string) => void, signal: AbortSignal): Promise<void>;
  /** Returns the code that the framework's error carries. */
  codeOf(error: unknown): unknown;
  readonly codes: Record<
    "unauthenticated" | "forbidden" | "conflict" | "unavailable" | "internal",
    unknown
  >;
}

export type Framework = (application: Application) => Promise<Caller>;

/** Starts an authority and a service's client, and logs in through another client. */
export async function startApplication(options?: Partial<SessionClientOptions>) {
  const clock = new ShiftedClock();
  const authority = await deployment.startAuthority({ clock });
  const sessions = deployment.sdk(authority.address, { clock, ...options });
  const admin = deployment.sdk(authority.address, { clock });
  // Until the client knows the authority's bound, a validation has only 1.5 s.
  await sessions.ready();
  const { token } = await admin.create({ subject: "ada" });
  return {
    application: new Application(sessions),
    admin,
    bearer: { authorization: `Bearer ${token.reveal()}` },
    cookie: { cookie: `__Host-session=${token.reveal()}` },
    followers: () => sessions.status().followers,
    revoke: () => admin.revoke({ token }),
    /** Rotates the token periodically, and lets its grace period pass. */
    retireToken: async () => {
      await admin.rotate(token, { trigger: "periodic" });
      clock.shiftMs += 45_000;
      await eventually(async () => (await sessions.validate(token)).kind === "invalid");
    },
    /** Stops the authority, and lets the cache's leases run out. */
    outage: async () => {
      await authority.close();
      clock.shiftMs += 120_000;
    },
  };
}

const SOURCES: Readonly<Record<string, unknown>> = {
  "@coatcheck/client/connect": forConnect,
  "@coatcheck/client/grpc": forGrpc,
  "@coatcheck/client/http": forNode,
};

/** Runs a code block of the manual with these free variables, and returns its exports. */
export async function runRecipe<Exports>(
  file: string,
  variables: object,
  page: string,
): Promise<Exports> {
  const load = createRequire(import.meta.url);
  function require(name: string): unknown {
    return SOURCES[name] ?? load(name);
  }
  return (await runModule(recipe(file, page), { ...variables, require })) as Exports;
}

/** Listens on a free port until the test ends, and returns the origin. */
export async function listen(server: Server): Promise<string> {
  const sockets: Socket[] = [];
  server.on("connection", (socket) => sockets.push(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Parses a response of server-sent events. */
export async function* eventsOf({ body }: Response): AsyncIterable<{ type: string; data: string }> {
  let rest = "";
  for await (const text of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    const blocks = (rest + text).split("\n\n");
    rest = blocks.pop() ?? "";
    for (const block of blocks) {
      const [, data] = /^data: ?(.*)$/m.exec(block) ?? [];
      if (data !== undefined) yield { type: /^event: (.*)$/m.exec(block)?.[1] ?? "message", data };
    }
  }
}
