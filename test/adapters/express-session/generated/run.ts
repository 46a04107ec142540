// Executes the steps of a program, and shows each event to the oracle.

import type { SharedContext } from "./context.js";
import {
  deployCoatcheck,
  type AppInstance,
  deployOriginal,
  importSessions,
  type RunContext,
} from "./deployment.js";
import { Exchange } from "./exchange.js";
import { Jar } from "./jar.js";
import { OldStore } from "./old-store.js";
import { Oracle } from "./oracle.js";
import {
  DAY,
  MINUTE,
  type Options,
  type Program,
  type RequestStep,
  type Step,
  visit,
} from "./program.js";
import { userIn } from "./session-application.js";

/** A step that was executed, for the comparison of two runs. */
export interface Entry {
  readonly step: Step;
  readonly exchange?: Exchange;
  /** The time left until the browser's session cookie expires, after the step. */
  readonly cookieLeftMs: number | undefined;
}

let runs = 0;

export class Run {
  readonly oracle: Oracle;
  readonly log: Entry[] = [];
  readonly number: number;
  requests = 0;
  readonly #context: RunContext;
  readonly #isOriginal: boolean;
  readonly #jar = new Jar();
  readonly #waiting: Exchange[] = [];
  #instances: readonly AppInstance[] = [];
  #options: Options;

  /** Two runs with the same `number` have the same users. */
  constructor(
    shared: SharedContext,
    program: Program,
    { isOriginal = false, number = ++runs } = {},
  ) {
    this.number = number;
    this.oracle = new Oracle(program, this.#jar, { ada: `ada-${number}`, numeric: number });
    const oldStore = new OldStore(shared.redis, program.oldStore);
    this.#context = {
      shared,
      program,
      oldStore,
      termsOf: (user) => this.oracle.ledger.find(user)?.terms,
    };
    this.#isOriginal = isOriginal;
    this.#options = program.options;
  }

  async execute(): Promise<this> {
    const { program, oldStore } = this.#context;
    const { firstUser: user, options } = program;
    const moves = program.oldStore !== "none";
    try {
      this.#deploy(options, moves || this.#isOriginal);
      if (user !== undefined)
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
    await oldStore.age(400 * DAY);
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
    const exchange = step.do === "request" ? await this.#send(step) : undefined;
    if (step.do !== "request") await this.#control(step);
    const expiresAtMs = this.#jar.expiresAtMs;
    const cookieLeftMs = expiresAtMs === undefined ? undefined : expiresAtMs - Date.now();
    this.log.push({ step, cookieLeftMs, ...(exchange && { exchange }) });
  }

  async #control(step: Exclude<Step, RequestStep>): Promise<void> {
    const { shared, oldStore } = this.#context;
    switch (step.do) {
      case "wait":
        // A handler or a response may be slow, but a request does not spend long in the network.
        await this.#drain(({ gate }) => gate === "arrival");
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
        await this.#resume(this.#waiting[step.pick % this.#waiting.length]);
        return;
      case "deploy":
        await this.#drain(({ gate }) => gate !== "delivery");
        this.#deploy(step.options);
        return;
      case "revoke-subject":
        await this.#revokeSubject(this.oracle.ledger.users[step.user]);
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

  async #revokeSubject(id: string | number): Promise<void> {
    const { shared, program, oldStore } = this.#context;
    if (this.#isOriginal) {
      for (const [sessionID, record] of await oldStore.records()) {
        if (userIn(record, program.userKey)?.id === id) await oldStore.destroy(sessionID);
      }
      return;
    }
    await shared.clients[0].revokeSubject(id);
    this.oracle.revokedSubject(id);
  }

  async #send(step: RequestStep, jar = this.#jar): Promise<Exchange> {
    const exchange = new Exchange(step, { options: this.#options, jar, observer: this.oracle });
    const listener = await this.#instances[step.instance]?.listener(exchange);
    this.requests += 1;
    this.oracle.sent(exchange, jar === this.#jar);
    if (listener !== undefined) await exchange.start(this.#context.shared, listener);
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
      if (login.terms?.privateAttributes && login.sessionId !== undefined && !login.mayHaveEnded) {
        const privateAttributes = await this.#context.shared.clients[0].getPrivate(login.sessionId);
        if (privateAttributes.size === 0)
          this.oracle.report("a login's private attributes are lost");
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
