// One request and its response. The schedule moves it from gate to gate, so only one request runs
// at a time, and a program has the same result in every run.

import { once } from "node:events";
import {
  type ClientRequest,
  type IncomingMessage,
  request as send,
  type RequestListener,
} from "node:http";
import { text } from "node:stream/consumers";

import type { Session, Validation } from "@coatcheck/client";

import type { SharedContext } from "./context.js";
import { type Jar, tokenIn } from "./jar.js";
import type { Gate, Operation, Options, RequestStep } from "./program.js";

/** The real time after which a response counts as stuck. */
const STUCK_AFTER_MS = 10_000;
/** Once flushed headers have failed to arrive, the run has failed, so later requests wait less. */
let flushTimeoutMs = STUCK_AFTER_MS / 2;
let requestCount = 0;

/** The user in a session's data. `login` numbers the login, so that the oracle can recognize it. */
export interface User {
  readonly id: string | number;
  readonly login: number;
}

/** What a handler can see of its session. */
export interface View {
  readonly user: User | undefined;
  /** The application's data, or undefined if the request has no `req.session`. */
  readonly data: object | undefined;
  readonly sessionID?: string;
  readonly maxAge?: number | null | undefined;
  readonly session?: Session | undefined;
  readonly validation?: Validation;
  readonly token?: string | undefined;
}

/** One adapter's way to read and change the session of a request. */
export interface Handle {
  view(): View;
  supports(operation: Operation): boolean;
  apply(operation: Operation, user: User | undefined): Promise<unknown>;
}

export interface Observer {
  entered(exchange: Exchange, view: View): void;
  /** Returns the user that the operation is to store. */
  starting(exchange: Exchange, operation: Operation, view: View): User | undefined;
  succeeded(exchange: Exchange, operation: Operation, view: View): void;
}

interface Reply {
  /** 0 if the connection was closed or the response never ended. */
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly cookies: readonly string[];
  readonly body: string;
}

const NO_REPLY: Reply = { status: 0, headers: {}, cookies: [], body: "" };

export class Exchange {
  readonly step: RequestStep;
  readonly options: Options;
  readonly headers: { readonly cookie: string };
  readonly token: string | undefined;
  readonly address: string;
  /** The operations that the handler began, and the results of those that succeeded. */
  readonly performed: Operation[] = [];
  readonly results: unknown[] = [];
  first: View | undefined;
  last: View | undefined;
  /** The first error that the program did not ask for. */
  failure: unknown;
  isStuck = false;
  reply: Reply | undefined;
  /** The gate at which the request waits. */
  gate: Gate | undefined;
  readonly #observer: Observer;
  #open: () => void = () => undefined;
  #onStop: () => void = () => undefined;
  #onHeaders: () => void = () => undefined;

  constructor(step: RequestStep, run: { options: Options; jar: Jar; observer: Observer }) {
    this.step = step;
    this.options = run.options;
    this.headers = run.jar.headers(step.context);
    this.token = tokenIn(this.headers.cookie);
    this.address = step.isElsewhere ? "198.51.100.7" : "192.0.2.1";
    this.#observer = run.observer;
  }

  /** Sends the request, and resolves once it has reached a gate or its response is complete. */
  async start({ http, routes }: SharedContext, listener: RequestListener): Promise<void> {
    const path = `/${++requestCount}`;
    const closed = new Promise((resolve) => {
      routes.set(path, (request, response) => {
        response.once("close", resolve);
        listener(request, response);
      });
    });
    const method = this.step.context === "cross-site-post" ? "POST" : "GET";
    const headers = { ...this.headers, host: "shop.example", "x-forwarded-for": this.address };
    this.#open = () => {
      const request = send({ ...http, host: "127.0.0.1", path, method, headers }).end();
      Promise.all([this.#receive(request), closed])
        .then(([reply]) => {
          routes.delete(path);
          this.reply ??= reply;
          this.#onStop();
        })
        .catch((error: unknown) => (this.failure = error));
    };
    if (this.step.gates.includes("arrival")) this.gate = "arrival";
    else await this.resume();
  }

  async resume(): Promise<void> {
    this.gate = undefined;
    const hasStopped = await within(STUCK_AFTER_MS, (done) => {
      this.#onStop = done;
      this.#open();
    });
    if (hasStopped) return;
    this.isStuck = true;
    this.reply = NO_REPLY;
  }

  /** Runs the request's operations. The adapter's handler calls it, and then responds. */
  async handle(handle: Handle): Promise<void> {
    this.first = this.last = handle.view();
    this.#observer.entered(this, this.first);
    await this.#pause("handler");
    try {
      for (const operation of this.step.operations) {
        if (!handle.supports(operation)) continue;
        const user = this.#observer.starting(this, operation, handle.view());
        this.performed.push(operation);
        this.results.push(await handle.apply(operation, user));
        this.#observer.succeeded(this, operation, handle.view());
      }
    } catch (error) {
      this.failure = error;
      throw error;
    } finally {
      this.last = handle.view();
    }
    await this.#pause("response");
  }

  /** Waits until the browser has the response's headers, as an event stream does. */
  async headersArrived(): Promise<void> {
    if (await within(flushTimeoutMs, (done) => (this.#onHeaders = done))) return;
    this.isStuck = true;
    flushTimeoutMs = 100;
  }

  did(...names: Operation["do"][]): boolean {
    return this.performed.some((operation) => names.includes(operation.do));
  }

  async #receive(request: ClientRequest): Promise<Reply> {
    let head = {};
    try {
      const [response] = (await once(request, "response")) as [IncomingMessage];
      request.on("error", () => undefined);
      this.#onHeaders();
      const { headers, statusCode: status = 0 } = response;
      const cookies = headers["set-cookie"] ?? [];
      head = { headers, cookies };
      return { status, headers, cookies, body: await text(response) };
    } catch {
      return { ...NO_REPLY, ...head };
    }
  }

  async #pause(gate: Gate): Promise<void> {
    if (!this.step.gates.includes(gate)) return;
    this.gate = gate;
    await new Promise<void>((resolve) => {
      this.#open = resolve;
      this.#onStop();
    });
  }
}

/** Resolves to false unless `start` calls back in time. */
async function within(ms: number, start: (done: () => void) => void): Promise<boolean> {
  return await new Promise((resolve) => {
    const timer = setTimeout(resolve, ms, false);
    start(() => {
      clearTimeout(timer);
      resolve(true);
    });
  });
}
