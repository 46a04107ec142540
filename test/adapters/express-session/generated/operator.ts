// The steps that change a session without a request. On express-session they edit the old store.

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import type { RunContext } from "./deployment.ts";
import type { User } from "./exchange.ts";
import type { Oracle } from "./oracle.ts";
import type { Update } from "./privileges.ts";
import { MINUTE, type Step } from "./program.ts";
import { userIn } from "./session-application.ts";

/** The authority remembers a request id for ten minutes. */
const REDELIVERY_MS = 9 * MINUTE;
/** The authority measures a deadline in real time, so a late write needs a short one. */
const LATE_DEADLINE_MS = 4;

type OperatorStep = Extract<
  Step,
  { do: "revoke-subject" | "update-subject" | "redeliver" | "refresh" | "late-write" }
>;

export class Operator {
  readonly #context: RunContext;
  readonly #oracle: Oracle;
  readonly #isOriginal: boolean;
  readonly #calls: { readonly atMs: number; readonly send: () => Promise<unknown> }[] = [];
  #updateCount = 0;

  constructor(context: RunContext, oracle: Oracle, isOriginal: boolean) {
    this.#context = context;
    this.#oracle = oracle;
    this.#isOriginal = isOriginal;
  }

  async act(step: OperatorStep): Promise<void> {
    const { users } = this.#oracle.ledger;
    if (step.do === "revoke-subject") await this.#revokeSubject(users[step.user]);
    else if (step.do === "update-subject") {
      const { role } = step;
      const source = `update ${++this.#updateCount}`;
      const profile = role === null ? undefined : { role, source, activity: { visits: 0 } };
      await this.#updateSubject({ id: users[step.user], profile });
    } else if (step.do === "redeliver")
      await this.#calls.find(({ atMs }) => Date.now() - atMs < REDELIVERY_MS)?.send();
    else await (step.do === "refresh" ? this.#refresh() : this.#writeLate());
  }

  async #recordsOf(id: User["id"]) {
    const { oldStore, program } = this.#context;
    const records = await oldStore.records();
    return records.filter(([, record]) => userIn(record, program.userKey)?.id === id);
  }

  async #revokeSubject(id: User["id"]): Promise<void> {
    const { shared, oldStore } = this.#context;
    if (this.#isOriginal) {
      for (const [sessionID] of await this.#recordsOf(id)) await oldStore.destroy(sessionID);
      return;
    }
    await shared.clients[0].revokeSubject(id);
    this.#oracle.revokedSubject(id);
  }

  async #updateSubject({ id, profile }: Update): Promise<void> {
    const { shared, oldStore } = this.#context;
    if (this.#isOriginal) {
      for (const [sessionID, record] of await this.#recordsOf(id))
        await oldStore.replace(sessionID, { ...record, profile });
      return;
    }
    const [sessions] = shared.clients;
    // An older release has no such method.
    if (!Reflect.has(sessions, "updateSubject")) return;
    const change = profile
      ? { set: { profile: JSON.stringify(profile) } }
      : { remove: ["profile"] };
    const options = { ...change, requestId: randomUUID() };
    const call = { atMs: Date.now(), send: () => sessions.updateSubject(id, options) };
    this.#calls.push(call);
    await call.send();
    this.#oracle.updatedSubject({ id, profile });
  }

  /** The login that the browser used last, if it is certainly live. */
  get #liveLogin() {
    const login = this.#oracle.ledger.find(this.#oracle.lastSeen?.user);
    return login?.mayHaveEnded === false ? login : undefined;
  }

  async #refresh(): Promise<void> {
    const { sessionId, refreshToken } = this.#liveLogin ?? {};
    if (sessionId === undefined || refreshToken === undefined) return;
    refreshToken.newest += "+";
    const setPrivate = { refresh: refreshToken.newest };
    await this.#context.shared.clients[0].update(sessionId, { setPrivate });
  }

  async #writeLate(): Promise<void> {
    const { clients, job } = this.#context.shared;
    const { sessionId } = this.#liveLogin ?? {};
    if (sessionId === undefined) return;
    // This opens the stream, and makes the authority hold the record.
    await job.client.update(sessionId, { set: { job: "first" } });
    job.proxy.stall("client-to-server");
    const late = { set: { job: "expired" }, deadlineMs: LATE_DEADLINE_MS };
    await Promise.allSettled([job.client.update(sessionId, late), sleep(2 * LATE_DEADLINE_MS)]);
    await clients[0].update(sessionId, { set: { job: "acknowledged" } });
    job.proxy.heal();
    // This write queues behind the expired one.
    const { session } = await job.client.update(sessionId, { set: { done: "1" } });
    if (session.attributes.get("job") !== "acknowledged")
      this.#oracle.report("6: an expired write replaces an acknowledged one");
    await clients[0].update(sessionId, { remove: ["job", "done"], invalidateCaches: true });
  }
}
