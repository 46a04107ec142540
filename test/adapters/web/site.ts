import { randomUUID } from "node:crypto";

import { type Session, type SessionClient, systemClock } from "@coatcheck/client";
import type { GateOptions, LoginOptions, RequestSession } from "@coatcheck/client/http";
import { CookieJar } from "tough-cookie";
import { expect, onTestFinished } from "vitest";

import type { Instance } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";
import { onConnect } from "./frameworks/connect.ts";
import {
  type OpenResponse,
  type Framework,
  OWN_COOKIE,
  type TestRequest,
  type RunningApp,
} from "./frameworks/framework.ts";
import { onGrpc } from "./frameworks/grpc.ts";
import { onNode, WEB_FRAMEWORKS } from "./frameworks/http.ts";

/** Every framework that has an adapter, by name. */
export const FRAMEWORKS = Object.entries({
  ...WEB_FRAMEWORKS,
  Node: onNode,
  "grpc-js": onGrpc,
  Connect: onConnect,
});

type Handler = (coatcheck: RequestSession) => unknown;

/** The handlers of the requests in flight, by their `x-handler` header. */
const handlers = new Map<unknown, Handler>();

/** An authority, an application and a browser, which are closed after the test. */
export interface Site {
  readonly authority: Instance;
  readonly clock: ShiftedClock;
  readonly sessions: SessionClient;
  readonly browser: Browser;
}

export async function openSite(
  framework: Framework,
  options: GateOptions<unknown> = {},
): Promise<Site> {
  const clock = new ShiftedClock();
  const authority = await deployment.startAuthority({
    clock,
    policies: {
      default: { rotationGraceMs: 60_000 },
      bound: { binding: { ipAddress: "enforce", userAgent: "enforce", deviceId: "enforce" } },
      recoverable: { recoveryWindowMs: 3_600_000 },
    },
  });
  const sessions = connect(authority.address, clock);
  const served = await startApplication(framework, sessions, { clock, ...options });
  return { authority, clock, sessions, browser: new Browser([served]) };
}

export function connect(target: string, clock = systemClock, serviceKey?: string): SessionClient {
  return deployment.sdk(target, {
    clientName: "shop",
    clock,
    ...(serviceKey !== undefined && { serviceKey }),
  });
}

/** Serves an application that runs the handler of each request, and returns the subject. */
export async function startApplication(
  framework: Framework,
  sessions: SessionClient,
  options: GateOptions<unknown>,
): Promise<RunningApp> {
  const served = await framework({
    sessions,
    options,
    async handle(coatcheck, name) {
      await handlers.get(name)?.(coatcheck);
      return coatcheck.anySession?.subject ?? "nobody";
    },
  });
  onTestFinished(served.close);
  return served;
}

interface BrowserRequest extends Partial<Omit<TestRequest, "route">> {
  readonly handler?: Handler;
  /** The path for which cookies are chosen. */
  readonly path?: string;
}

/** `cookies` excludes the handler's own cookie. */
interface BrowserResponse extends Pick<
  OpenResponse,
  "cookies" | "retryAfter" | "cacheControl" | "header"
> {
  /** The status, and the subject or the code of the refusal: `200 ada`, `401 revoked`. */
  readonly is: string;
  readonly body: string;
}

/** An RFC 6265 cookie jar that sends its requests to the instances in turn. */
export class Browser {
  readonly #instances: readonly RunningApp[];
  readonly #jar: CookieJar;
  readonly #address: string;
  #sent = 0;

  constructor(
    instances: readonly RunningApp[],
    jar = new CookieJar(undefined, { prefixSecurity: "strict" }),
    address = "https://shop.example",
  ) {
    this.#address = address;
    this.#instances = instances;
    this.#jar = jar;
  }

  /** The session's cookie; empty if there is none. */
  get token(): string {
    return this.cookie("__Host-session");
  }

  cookie(name: string, path = "/"): string {
    return (
      this.#jar.getCookiesSync(this.#address + path).find(({ key }) => key === name)?.value ?? ""
    );
  }

  store(cookie: string): void {
    this.#jar.setCookieSync(cookie, this.#address);
  }

  /** Copies the current cookies, to simulate a thief or a request in flight. */
  copy(): Browser {
    return new Browser(this.#instances, this.#jar.cloneSync(), this.#address);
  }

  async begin(
    route: TestRequest["route"],
    { method = "GET", headers, body, handler, path = "/" }: BrowserRequest = {},
  ): Promise<OpenResponse> {
    const name = randomUUID();
    if (handler !== undefined) handlers.set(name, handler);
    const cookie = this.#jar.getCookieStringSync(this.#address + path);
    const instance =
      this.#instances[this.#sent++ % this.#instances.length] ?? expect.fail("no instance");
    const response = await instance.send({
      method,
      route,
      body,
      headers: { cookie, "x-handler": name, ...headers },
    });
    handlers.delete(name);
    for (const one of response.cookies) this.store(one);
    return response;
  }

  async get(route: TestRequest["route"], request?: BrowserRequest): Promise<BrowserResponse> {
    const response = await this.begin(route, request);
    const body = await response.body;
    const detail = response.status === 200 ? body : /"code":"([a-z-]+)"/.exec(body)?.[1];
    const cookies = response.cookies.filter((cookie) => cookie !== OWN_COOKIE);
    return { ...response, is: `${response.status} ${detail ?? ""}`.trim(), body, cookies };
  }

  /** Runs a handler, in a POST to the route that requires nothing. */
  async post(handler: Handler, request?: BrowserRequest): Promise<BrowserResponse> {
    return await this.get("open", { method: "POST", handler, ...request });
  }

  async logIn(options: Partial<LoginOptions> = {}): Promise<BrowserResponse> {
    return await this.post((coatcheck) => coatcheck.login({ subject: "ada", ...options }));
  }

  /** Returns the session as a handler sees it. */
  async session(): Promise<Session> {
    let seen: Session | undefined;
    await this.get("open", { handler: ({ anySession }) => (seen = anySession) });
    return seen ?? expect.fail("there is no session");
  }
}
