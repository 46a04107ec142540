/*
 * Executes the steps of a program, and shows each event to the oracle.
 *
 * Only one request runs at a time, the clock moves only in a wait, and both caches receive every
 * event before the next step. The `late-write` step uses real time, so it can vary between runs.
 *
 * No revocation is placed inside one SDK call, or in a request that does not wait for its save.
 */

import type { SharedContext } from "./context.ts";
import {
  deployCoatcheck,
  type AppInstance,
  deployOriginal,
  importSessions,
  type RunContext,
} from "./deployment.ts";
import { Exchange } from "./exchange.ts";
import { Follower, type Found, foundBy } from "./follower.ts";
import { Jar } from "./jar.ts";
import { OldStore } from "./old-store.ts";
import { Operator } from "./operator.ts";
import { Oracle } from "./oracle.ts";
import {
  DAY,
  MINUTE,
  type Options,
  type Program,
  type RequestStep,
  STALLS,
  type Step,
  visit,
} from "./program.ts";
import { Revoker } from "./revoker.ts";

/** A step that was executed, for the comparison of two runs. */
export interface Entry {
  readonly step: Step;
  readonly exchange?: Exchange;
  /** The stored session that the request's cookie led to. */
  readonly found?: Found | undefined;
  /** On express-session, whether the browser has a stored session after the request. */
  readonly isStored?: boolean;
  /** The time left until the browser's session cookie expires, after the step. */
  readonly cookieLeftMs: number | undefined;
}

let runs = 0;

export class Run {
  readonly oracle: Oracle;
  readonly revoker: Revoker;
  readonly log: Entry[] = [];
  readonly number: number;
  requests = 0;
  readonly #context: RunContext;
  readonly #isOriginal: boolean;
  readonly #follower: Follower | undefined;
  readonly #operator: Operator;
  readonly #jar = new Jar();
  readonly #waiting: Exchange[] = [];
  #instances: readonly AppInstance[] = [];
  #options: Options;

  /** With a `leader`, which has run on the replacement, the program runs on express-session. */
  constructor(shared: SharedContext, program: Program, leader?: Run) {
    const number = (this.number = leader?.number ?? ++runs);
    this.oracle = new Oracle(program, this.#jar, { ada: `ada-${number}`, numeric: number });
    const oldStore = new OldStore(shared, program.oldStore);
    this.#follower = leader && new Follower(leader.log, { program, oldStore, jar: this.#jar });
    this.#context = {
      shared,
      program,
      oldStore,
      ...(this.#follower && { genid: this.#follower.genid }),
      termsOf: (user) => this.oracle.ledger.find(user)?.reported,
    };
    this.#isOriginal = leader !== undefined;
    this.#operator = new Operator(this.#context, this.oracle, this.#isOriginal);
    this.revoker = new Revoker(this.#context, this.oracle);
    this.#options = program.options;
  }

  async execute(): Promise<this> {
    const { program, oldStore } = this.#context;
    const { firstUser: user, options } = program;
    const moves = program.oldStore !== "none";
    try {
      this.#deploy(options, moves || this.#isOriginal);
      if (user === "visitor")
        await this.#step(visit({ operations: [{ do: "write", key: "cart", value: 1 }] }));
      else if (user !== undefined)
        await this.#step(visit({ operations: [{ do: "login", user, keepsData: false }] }));
      if (moves && program.adapter !== "express-session") await importSessions(this.#context);
      if (moves) this.#deploy(options);
      for (const step of program.steps) await this.#step(step);
      await this.#drain();
      await this.#step(visit());
      if (!this.#isOriginal) await this.#audit();
    } catch (error) {
      this.oracle.report(`a step throws: ${String(error).slice(0, 50)}`);
      await this.#drain();
    }
    this.oracle.closeSockets();
    await oldStore.age(400 * DAY);
    if (this.revoker.placed.includes("tenant")) await this.#context.shared.forgetMarks();
    return this;
  }

  #deploy(requested: Options, isOriginal = this.#isOriginal): void {
    // An application adds `subject`, but never removes it.
    const options = { ...requested, hasSubject: requested.hasSubject || this.#options.hasSubject };
    this.#options = options;
    this.#instances = this.#context.shared.clients.map((sessions) =>
      isOriginal
        ? deployOriginal(this.#context, options)
        : deployCoatcheck(this.#context, options, sessions),
    );
    this.oracle.deployed(options, isOriginal);
  }

  async #step(step: Step): Promise<void> {
    if (step.do !== "request") {
      await this.#control(step);
      this.log.push({ step, cookieLeftMs: this.#cookieLeftMs });
      return;
    }
    const index = this.log.length;
    const adopted = await this.#follower?.before(index);
    const exchange = await this.#send(step, adopted?.withholds ? new Jar() : this.#jar);
    const found = adopted ? adopted.found : foundBy(exchange, this.log);
    const cookieLeftMs = this.#cookieLeftMs;
    this.log.push({ step, exchange, found, cookieLeftMs, ...(await this.#follower?.after(index)) });
  }

  get #cookieLeftMs(): number | undefined {
    const { expiresAtMs } = this.#jar;
    return expiresAtMs === undefined ? undefined : expiresAtMs - Date.now();
  }

  async #control(step: Exclude<Step, RequestStep>): Promise<void> {
    const { shared, oldStore } = this.#context;
    switch (step.do) {
      case "wait":
        // A handler or a response may be slow, but a request or a call does not spend long in the network.
        await this.#drain(({ gate }) => gate === "arrival" || STALLS.some((each) => each === gate));
        await Promise.all([oldStore.age(step.ms), shared.advance(step.ms)]);
        return;
      case "browse":
        for (const value of [1, 2, 3]) {
          await this.#step({ do: "wait", ms: 4 * MINUTE });
          await this.#step(
            visit({ operations: step.writes ? [{ do: "write", key: "cart", value }] : [] }),
          );
        }
        return;
      case "burst": {
        const burst: Exchange[] = [];
        for (let index = 0; index < step.count; index++) {
          const instance = index % 2 === 0 ? 0 : 1;
          burst.push(
            await this.#send(visit({ instance, operations: [step.operation], gates: ["handler"] })),
          );
        }
        await this.#drain((exchange) => burst.includes(exchange));
        return;
      }
      case "resume":
        await this.#resume(this.#waiting.at(step.pick % this.#waiting.length));
        return;
      case "deploy":
        await this.#drain(({ gate }) => gate !== "delivery");
        this.#deploy(step.options);
        return;
      case "revoke-subject":
      case "update-subject":
      case "redeliver":
      case "refresh":
      case "late-write":
        await this.#operator.act(step);
        break;
      case "store-destroy": {
        const { destroy } = this.#instances[step.instance] ?? {};
        const seen = this.oracle.lastSeen;
        if (destroy === undefined || seen?.sessionID === undefined) return;
        const [{ status }] = await Promise.allSettled([destroy(seen.sessionID)]);
        this.oracle.destroyedInStore(seen, status === "fulfilled");
      }
    }
    await shared.propagate();
  }

  async #send(requested: RequestStep, jar = this.#jar): Promise<Exchange> {
    const { shared, program } = this.#context;
    const step: RequestStep =
      program.adapter === "express-session" ? requested : { ...requested, transport: "http" };
    const origin = { number: ++this.requests, options: this.#options, jar, shared };
    const exchange = new Exchange(step, {
      ...origin,
      observer: this.oracle,
      revoker: this.revoker,
    });
    const listener = await this.#instances[step.instance]?.listener(exchange);
    this.oracle.sent(exchange, jar === this.#jar);
    if (listener !== undefined) await exchange.start(listener);
    await this.#stopped(exchange);
    return exchange;
  }

  async #resume(exchange: Exchange | undefined): Promise<void> {
    if (exchange === undefined) return;
    this.#waiting.splice(this.#waiting.indexOf(exchange), 1);
    if (exchange.gate === "delivery") this.oracle.deliver(exchange);
    else await exchange.resume().then(() => this.#stopped(exchange));
  }

  async #stopped(exchange: Exchange): Promise<void> {
    if (!this.#isOriginal) await this.#context.shared.propagate();
    if (exchange.reply !== undefined) {
      this.oracle.responded(exchange);
      if (exchange.performed.length > 0) await this.revoker.check();
      if (exchange.step.isLost) return;
      if (exchange.step.gates.includes("delivery")) exchange.gate = "delivery";
      else this.oracle.deliver(exchange);
    }
    if (exchange.gate !== undefined) this.#waiting.push(exchange);
  }

  async #drain(selects: (exchange: Exchange) => boolean = () => true): Promise<void> {
    while (this.#waiting.some(selects)) await this.#resume(this.#waiting.find(selects));
  }

  /** Checks the private attributes of live logins, and replays the cookies of ended ones. */
  async #audit(): Promise<void> {
    for (const login of this.oracle.ledger.all) {
      if (login.refreshToken && login.sessionId !== undefined && !login.mayHaveEnded) {
        const stored = await this.#context.shared.clients[0].getPrivate(login.sessionId);
        if (stored.get("refresh") !== login.refreshToken.newest)
          this.oracle.report(`2: the refresh token is ${stored.size > 0 ? "a spent one" : "lost"}`);
      }
      if (login.endedBy === undefined) continue;
      for (const cookie of login.cookies) {
        const jar = new Jar();
        jar.store(
          cookie.split("; ").map((pair) => `${pair}; Secure`),
          "same-origin",
        );
        await this.#send(visit({ instance: 1, isLost: true, isElsewhere: login.isElsewhere }), jar);
      }
    }
  }
}
