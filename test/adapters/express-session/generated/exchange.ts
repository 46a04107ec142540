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

import type { Follow, Session, Validation } from "@coatcheck/client";

import { asAnotherCaller } from "../../../kit/clients/another-caller.ts";
import type { SharedContext } from "./context.ts";
import { type Jar, tokenIn } from "./jar.ts";
import {
  type Gate,
  type Operation,
  type Options,
  type RequestStep,
  type Scope,
  STALLS,
} from "./program.ts";

/** The real time after which a response counts as stuck. */
let stuckAfterMs = 10_000;
/** Once a response was stuck, the test has failed, so later requests wait less. */
const STUCK_AGAIN_AFTER_MS = 500;
let requestCount = 0;

/** The user in a session's data. `login` numbers the login, so that the oracle can recognize it. */
export interface User {
  readonly id: string | number;
  readonly login: number;
}

/** The value of the key `profile`. */
export interface Profile {
  readonly role: string;
  /** The request or the `updateSubject` that chose the role. */
  readonly source: string;
  readonly activity: { visits: number };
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

export function profileIn(data: object | undefined): Profile | undefined {
  return (data as { profile?: Profile } | undefined)?.profile;
}

/** One adapter's way to read and change the session of a request. */
export interface Handle {
  view(): View;
  supports(operation: Operation): boolean;
  apply(operation: Operation, user: User | undefined): Promise<unknown>;
}

export interface Observer {
  stalled(exchange: Exchange): void;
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

interface Origin {
  readonly number: number;
  readonly options: Options;
  readonly jar: Jar;
  readonly observer: Observer;
  readonly shared: SharedContext;
  readonly revoker: { interrupt(exchange: Exchange, scope: Scope): Promise<void> };
}

/** Serves a request. `connect` serves one that has no `ServerResponse`. */
export type Listener = RequestListener | { readonly connect: () => Promise<void> };

export class Exchange {
  /** Counts the requests of one run. */
  readonly number: number;
  readonly step: RequestStep;
  readonly options: Options;
  readonly headers: { readonly cookie: string };
  readonly token: string | undefined;
  readonly address: string;
  readonly sentAtMs = Date.now();
  /** The operations that the handler began, and the results of those that succeeded. */
  readonly performed: Operation[] = [];
  readonly results: unknown[] = [];
  /** Each `req.sessionID` that the handler saw. */
  readonly ids = new Set<string>();
  /** Follows the session of a socket until the run ends. */
  follow: Follow | undefined;
  first: View | undefined;
  last: View | undefined;
  /** The first error that the program did not ask for. */
  failure: unknown;
  isStuck = false;
  /** The number of calls that the request has made to its SDK client. */
  calls = 0;
  reply: Reply | undefined;
  /** The gate at which the request waits. */
  gate: Gate | undefined;
  readonly #observer: Observer;
  readonly #shared: SharedContext;
  /** The gates that the request has yet to reach. */
  readonly #gates: Set<Gate>;
  readonly #revoker: Origin["revoker"];
  readonly #revocation: RequestStep["revocation"] = null;
  #revoking: Promise<void> | undefined;
  #open: () => void = () => undefined;
  #onStop: () => void = () => undefined;
  #onHeaders: () => void = () => undefined;

  constructor(step: RequestStep, run: Origin) {
    this.number = run.number;
    this.step = step;
    this.options = run.options;
    this.headers = run.jar.headers(step.context);
    this.token = tokenIn(this.headers.cookie);
    this.address = step.isElsewhere ? "198.51.100.7" : "192.0.2.1";
    this.#observer = run.observer;
    this.#shared = run.shared;
    this.#revoker = run.revoker;
    this.#gates = new Set(step.gates);
    // A handler that does not wait for its save would keep running beside the next request.
    if (step.operations.some((each) => each.do === "save" && !each.waits))
      for (const stall of STALLS) this.#gates.delete(stall);
    else this.#revocation = step.revocation;
  }

  /** True if the route checks a credential, so that `guardLogin` selects it. */
  get checksCredential(): boolean {
    return this.step.operations.some((each) => "user" in each && each.user !== "same");
  }

  /** True if the handler has replaced `req.session.cookie` with a copy. */
  get copiesCookie(): boolean {
    return this.performed.some((each) => "via" in each && !["data", "spread"].includes(each.via));
  }

  get isRefused(): boolean {
    return (this.failure as { status?: number } | undefined)?.status === 401;
  }

  /** Sends the request, and resolves once it has reached a gate or its response is complete. */
  async start(listener: Listener): Promise<void> {
    this.#open = () => {
      const replied =
        typeof listener === "function"
          ? this.#send(listener)
          : listener.connect().then(() => ({ ...NO_REPLY, status: 101 }));
      replied
        .then((reply) => {
          this.reply ??= reply;
          this.#onStop();
        })
        .catch((error: unknown) => (this.failure = error));
    };
    if (this.#gates.has("arrival")) this.gate = "arrival";
    else await this.resume();
  }

  async resume(): Promise<void> {
    const { stalls } = this.#shared;
    this.gate = undefined;
    stalls.running = this;
    const hasStopped = await within(stuckAfterMs, (done) => {
      this.#onStop = done;
      this.#open();
    });
    stalls.running = undefined;
    // A revocation that fails must fail the step, and not only the request.
    await this.#revoking;
    if (hasStopped) return;
    this.isStuck = true;
    stuckAfterMs = STUCK_AGAIN_AFTER_MS;
    this.reply = NO_REPLY;
  }

  /** Runs the request's operations. The adapter's handler calls it, and then responds. */
  async handle(handle: Handle): Promise<void> {
    this.first = this.last = this.#view(handle);
    this.#observer.entered(this, this.first);
    await this.pause("handler");
    try {
      for (const operation of this.step.operations) {
        if (!handle.supports(operation)) continue;
        const user = this.#observer.starting(this, operation, this.#view(handle));
        this.performed.push(operation);
        this.results.push(await handle.apply(operation, user));
        this.#observer.succeeded(this, operation, this.#view(handle));
      }
    } catch (error) {
      this.failure = error;
      throw error;
    } finally {
      this.last = this.#view(handle);
    }
    await this.pause("response");
  }

  /** Waits until the browser has the response's headers, as an event stream does. */
  async headersArrived(): Promise<void> {
    if (await within(stuckAfterMs / 2, (done) => (this.#onHeaders = done))) return;
    this.isStuck = true;
    stuckAfterMs = STUCK_AGAIN_AFTER_MS;
  }

  did(...names: Operation["do"][]): boolean {
    return this.performed.some((operation) => names.includes(operation.do));
  }

  /** Waits for a `resume` step, if the request has this gate and reaches it for the first time. */
  pause(gate: Gate): Promise<void> | undefined {
    if (!this.#gates.delete(gate)) return undefined;
    if (this.first === undefined) this.#observer.stalled(this);
    this.gate = gate;
    return new Promise<void>((resolve) => {
      this.#open = resolve;
      this.#onStop();
    });
  }

  /** Counts a call, and places the request's revocation before it if that is due. */
  beforeCall(): Promise<void> | undefined {
    const made = this.calls++;
    if (made === this.#revocation?.afterCalls) {
      if (made > 0 && this.first === undefined) this.#observer.stalled(this);
      const { scope } = this.#revocation;
      this.#revoking = asAnotherCaller(() => this.#revoker.interrupt(this, scope));
    }
    return this.#revoking;
  }

  #view(handle: Handle): View {
    const view = handle.view();
    if (view.sessionID !== undefined) this.ids.add(view.sessionID);
    return view;
  }

  async #send(listener: RequestListener): Promise<Reply> {
    const { http, routes } = this.#shared;
    const path = `/${++requestCount}`;
    const closed = new Promise((resolve) => {
      routes.set(path, (request, response) => {
        response.once("close", resolve);
        listener(request, response);
      });
    });
    const method = this.step.context === "cross-site-post" ? "POST" : "GET";
    const headers = { ...this.headers, host: "shop.example", "x-forwarded-for": this.address };
    const request = send({ ...http, host: "127.0.0.1", path, method, headers }).end();
    const [reply] = await Promise.all([this.#receive(request), closed]);
    routes.delete(path);
    return reply;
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
