import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { Agent, type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

import { type ServiceError, status } from "@grpc/grpc-js";

import { paced } from "../../runner/concurrency.ts";
import { REQUESTS_PER_SESSION } from "../../runner/manual/capacity/formulas.ts";
import type { Variant } from "./guards.ts";
import type { Chain } from "./start.ts";

/** A user agent of a typical length, which takes up part of a signed session. */
const USER_AGENT = { "user-agent": "Mozilla/5.0 ".repeat(10) };

const agent = new Agent({ keepAlive: true });

interface Outcome {
  /** True if the gateway accepted the session and called the first service. */
  readonly isAdmitted: boolean;
  readonly isServed: boolean;
  /** True if the session had reached neither of the click's two replicas before. */
  readonly isFirst: boolean;
}

interface Habits {
  /** Each user changes the session in one of this many clicks. @default never */
  readonly clicksPerChange?: number;
  /** If false, a user clicks again even while the previous click is pending. @default true */
  readonly isPatient?: boolean;
}

export interface Click extends Outcome {
  readonly variant: Variant;
  readonly latencyMs: number;
  readonly endMs: number;
}

/** One user of one variant. It uses node:http, because `fetch` needs several times the CPU. */
export class Browser {
  readonly chain: Chain;
  readonly user: string;
  /** Settles when the user's latest turn has ended. */
  idle: Promise<unknown> = Promise.resolve();
  /** Each cookie as `name=value`, by name. */
  readonly #cookies = new Map<string, string>();
  /** The number of clicks in this session. */
  #clicks = 0;
  /** The replicas that this session has reached, for each service. */
  readonly #reached = [new Set<number>(), new Set<number>()];
  /** The size of the data that a Coatcheck variant stores at each login, beside a user agent. */
  readonly #dataBytes: number;

  constructor(chain: Chain, user: string, dataBytes = 0) {
    this.chain = chain;
    this.user = user;
    this.#dataBytes = dataBytes;
  }

  /** Sends a request to a random gateway. */
  async send(method: string, path: string): Promise<{ status: number; body: string }> {
    const cookie = [...this.#cookies.values()].join("; ");
    const headers = {
      cookie,
      "sec-fetch-site": "same-origin",
      ...(this.#dataBytes > 0 && USER_AGENT),
    };
    const port = this.chain.ports[randomInt(this.chain.ports.length)];
    const options = { host: "127.0.0.1", port, method, path, headers, agent };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(options, resolve).on("error", reject).end();
    });
    const body = await text(response);
    // The logout's cookies are ignored, so that the old cookie can be replayed.
    const cookies = path === "/logout" ? undefined : response.headers["set-cookie"];
    if (cookies && response.statusCode === 200) {
      for (const pair of cookies.map((line) => line.split(";", 1).join("")))
        this.#cookies.set(pair.split("=", 1).join(""), pair);
    }
    return { status: response.statusCode ?? 0, body };
  }

  /** Retries after a 502 or 503, as a user would. A busy machine can make the authority shed a call. */
  async insist(method: string, path: string): Promise<string> {
    for (let attempt = 1; ; attempt += 1) {
      const response = await this.send(method, path);
      if (response.status === 200) return response.body;
      assert(response.status >= 502 && attempt < 20, `${path} returned ${response.body}`);
      await sleep(250);
    }
  }

  /** With a `role`, the gateway also sets it in all of the user's sessions. */
  async logIn(role?: string): Promise<void> {
    this.#cookies.clear();
    this.#clicks = 0;
    for (const replicas of this.#reached) replicas.clear();
    const path = `/login/${this.user}${role === undefined ? "" : `/${role}`}`;
    await this.insist("POST", `${path}?bytes=${this.#dataBytes}`);
  }

  /** Calls a random replica of each service. Throws if a hop refused the session or saw another user. */
  async click(clicksPerChange = Infinity): Promise<Outcome> {
    const replicas = this.#reached.map(() => randomInt(this.chain.replicas));
    const isFirst = replicas.every((replica, hop) => this.#reached[hop]?.has(replica) === false);
    for (const [hop, replica] of replicas.entries()) this.#reached[hop]?.add(replica);
    const method = ++this.#clicks % clicksPerChange === 0 ? "POST" : "GET";
    const response = await this.send(method, `/orders/${replicas.join("/")}`);
    const isServed = response.status < 502;
    if (isServed) assert.equal(response.body, JSON.stringify([this.user, this.user]));
    return { isAdmitted: response.status !== 503, isServed, isFirst };
  }

  /** Logs in, and reaches every replica. */
  async arrive(): Promise<void> {
    await this.logIn();
    for (let replica = 0; replica < this.chain.replicas; replica += 1)
      await this.insist("GET", `/orders/${replica}/${replica}`);
  }

  /** Returns the headers that the gateway would send to the first service. */
  async internalHeaders(): Promise<Record<string, string>> {
    return JSON.parse(await this.insist("GET", "/headers")) as Record<string, string>;
  }
}

/** The number of crowds so far. Their users differ, so that no login evicts an earlier session. */
let crowds = 0;

/** The same users in every variant. They take turns, and each turn happens in all variants. */
export class Crowd {
  readonly #users: readonly (readonly Browser[])[];
  readonly #variants: number;
  #turn = 0;

  constructor(chains: readonly Chain[], size: number, dataBytes = 0) {
    const name = `user-${(crowds += 1)}`;
    this.#variants = chains.length;
    this.#users = Array.from({ length: size }, (_none, index) =>
      chains.map((chain) => new Browser(chain, `${name}-${index}`, dataBytes)),
    );
  }

  async logIn(): Promise<void> {
    const browsers = this.#users.flat();
    const pace = { count: browsers.length, perSecond: Infinity, width: 8 };
    await paced(pace, async (index) => await browsers[index]?.logIn());
  }

  /** Clicks as fast as possible, so that V8 compiles the code as in a service that has run for hours. */
  async warmUp(clicks: number): Promise<void> {
    for (let variant = 0; variant < this.#variants; variant += 1) {
      await paced({ count: clicks, perSecond: Infinity, width: 16 }, async (index) => {
        await this.#users[index % this.#users.length]?.[variant]?.click();
      });
    }
  }

  /** Starts `perSecond` turns in each variant. Latency counts from a click's scheduled time. */
  async browse(seconds: number, perSecond: number, habits: Habits = {}): Promise<Click[]> {
    const { clicksPerChange, isPatient = true } = habits;
    const clicks: Click[] = [];
    const { length } = this.#users;
    const count = Math.max(1, Math.round(seconds * perSecond)) * this.#variants;
    const pace = { count, perSecond: perSecond * this.#variants, width: Infinity };
    let waiting: Browser[] = [];
    const startMs = performance.now();
    await paced(pace, async (index) => {
      // A timer can fire slightly early.
      const dueMs = Math.min(performance.now(), startMs + ((index + 1) * 1000) / pace.perSecond);
      if (waiting.length === 0) waiting = [...(this.#users[++this.#turn % length] ?? [])];
      // In a fixed order, each variant would always compete with the same other variant.
      const browser = waiting.splice(randomInt(waiting.length), 1)[0] ?? assert.fail();
      browser.idle = (isPatient ? browser.idle : Promise.resolve()).then(async () => {
        const [outcome, endMs] = [await browser.click(clicksPerChange), performance.now()];
        const { variant } = browser.chain;
        clicks.push({ ...outcome, variant, latencyMs: endMs - dueMs, endMs });
      });
      await browser.idle;
    });
    return clicks;
  }
}

/** Logs in new users, whom no service has seen. */
export async function newCrowd(
  chains: readonly Chain[],
  users: number,
  dataBytes = 0,
): Promise<Crowd> {
  const crowd = new Crowd(chains, users, dataBytes);
  await crowd.logIn();
  return crowd;
}

/** Grows each chain to this many gateways, and sends it the clicks of new users. */
export async function warmUp(
  chains: readonly Chain[],
  gateways: number,
  clicks: number,
): Promise<void> {
  for (const chain of chains) while (chain.ports.length < gateways) await chain.addGateway();
  const crowd = await newCrowd(chains, Math.ceil(clicks / REQUESTS_PER_SESSION));
  await crowd.warmUp(clicks);
}

/**
 * Logs a user out, and replays the credentials at the gateway and every replica until each refuses them.
 * Returns the ms from the logout's response to the start of the last accepted request, or
 * `Infinity` if a process still accepted them after `watchMs`.
 */
export async function lastAcceptance(chain: Chain, watchMs: number): Promise<number> {
  const browser = new Browser(chain, "leaver");
  await browser.arrive();
  const headers = await browser.internalHeaders();
  async function gatewayAccepts(): Promise<boolean> {
    const response = await browser.send("GET", "/headers");
    assert([200, 401].includes(response.status), `The gateway returned ${response.status}`);
    return response.status === 200;
  }
  const probes = chain.services.flatMap((service) =>
    Array.from({ length: chain.replicas }, (_none, replica) => async () => {
      try {
        assert.deepEqual(await service(headers, { replicas: [replica] }), [browser.user]);
        return true;
      } catch (error) {
        if ((error as ServiceError).code === status.UNAUTHENTICATED) return false;
        throw error;
      }
    }),
  );
  probes.push(gatewayAccepts);
  for (const accepts of probes) assert(await accepts(), "A live session was refused");
  await browser.insist("POST", "/logout");
  const logoutMs = performance.now();
  const times = probes.map(async (accepts) => {
    let lastMs = 0;
    for (let sentMs = performance.now(); await accepts(); sentMs = performance.now()) {
      lastMs = sentMs - logoutMs;
      if (lastMs > watchMs) return Infinity;
      if (lastMs > 20) await sleep(lastMs / 10);
    }
    return lastMs;
  });
  return Math.max(...(await Promise.all(times)));
}
