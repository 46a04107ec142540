import { randomInt } from "node:crypto";

import type { CreatedSession, SessionClient } from "@coatcheck/client";

import { systemClock, type Timer } from "../base/clock.ts";

const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;
const HISTORY_DAYS = 13;
const STEP_MS = 1000;
/** The number of customers' sessions around which the traffic moves. */
const TARGET_SESSIONS = 30;

/** Users whose sessions end only if the console revokes them, or they expire. */
export const SAMPLE_USERS = ["ada", "grace", "alan", "mei", "omar"];

const WEBKIT = "AppleWebKit/605.1.15 (KHTML, like Gecko) Version/18.1";
const CHROME = "AppleWebKit/537.36 (KHTML, like Gecko) Chrome/131.0.0.0";
const DEVICES = [
  ["Work laptop", `(Macintosh; Intel Mac OS X 10_15_7) ${CHROME} Safari/537.36`],
  ["iPhone", `(iPhone; CPU iPhone OS 18_1 like Mac OS X) ${WEBKIT} Mobile/15E148 Safari/604.1`],
  ["Home PC", "(Windows NT 10.0; Win64; x64; rv:133.0) Gecko/20100101 Firefox/133.0"],
  ["iPad", `(iPad; CPU OS 18_1 like Mac OS X) ${WEBKIT} Mobile/15E148 Safari/604.1`],
  ["Android phone", `(Linux; Android 15; Pixel 9) ${CHROME} Mobile Safari/537.36`],
] as const;

/** Why each sample user's earlier sessions ended. The first one is older than the retention. */
const END_REASONS = ["user-logout", "security-policy"] as const;

/** The address ranges that RFC 5737 and RFC 3849 reserve for documentation. */
const NETWORKS = ["192.0.2.", "198.51.100.", "203.0.113.", "2001:db8::"];

/** Logs sample users in and out through the SDK, and validates their sessions in other services. */
export class SampleTraffic {
  /** How far in the past the traffic begins. */
  static readonly HISTORY_MS = HISTORY_DAYS * DAY_MS;
  readonly #login: SessionClient;
  readonly #services: readonly SessionClient[];
  readonly #customers: CreatedSession[] = [];
  readonly #phones: CreatedSession[] = [];
  #timer: Timer | undefined;
  #step: Promise<void> | undefined;

  constructor(login: SessionClient, services: readonly SessionClient[]) {
    this.#login = login;
    this.#services = services;
  }

  /** Generates past traffic with the authority's clock set back, and then live traffic. */
  async start(setClockBack: (agoMs: number) => void): Promise<void> {
    for (let days = HISTORY_DAYS; days > 0; days -= 1) {
      setClockBack(days * DAY_MS);
      const logins = TARGET_SESSIONS - days + randomInt(10);
      await Promise.all(Array.from({ length: logins }, () => this.#logInCustomer()));
      await Promise.all(this.#customers.splice(0).map((customer) => this.#logOut(customer)));
    }
    for (const [device, minutes] of [1300, 410, 95, 12].entries()) {
      setClockBack(minutes * MINUTE_MS);
      for (const [index, user] of SAMPLE_USERS.entries()) {
        if (device >= 4 - (index % 3)) continue;
        const created = await this.#logIn(user, device + index);
        if (device === 1) this.#phones.push(created);
      }
      const reason = END_REASONS[device];
      if (reason === undefined) continue;
      const ending = await Promise.all(SAMPLE_USERS.map((user) => this.#logIn(user, device + 3)));
      setClockBack((minutes - 45) * MINUTE_MS);
      for (const { token } of ending) await this.#login.revoke({ token }, { reason });
    }
    setClockBack(0);
    await Promise.all(Array.from({ length: TARGET_SESSIONS }, () => this.#logInCustomer()));
    await Promise.all(this.#services.map((service) => service.ready()));
    this.#schedule();
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#timer = undefined;
    await this.#step;
  }

  #schedule(): void {
    this.#timer = systemClock.setTimer(STEP_MS, () => {
      const scheduleNext = (): void => {
        if (this.#timer !== undefined) this.#schedule();
      };
      // A step can fail, for example while incident mode blocks logins.
      this.#step = this.#takeStep().then(scheduleNext, scheduleNext);
    });
  }

  async #takeStep(): Promise<void> {
    const active = [...this.#phones, ...this.#customers.slice(-3)];
    await Promise.all(
      this.#services.flatMap((service) => active.map(({ token }) => service.validate(token))),
    );
    if (randomInt(2 * TARGET_SESSIONS) >= this.#customers.length) {
      await this.#logInCustomer();
      return;
    }
    const [leaving] = this.#customers.splice(randomInt(this.#customers.length), 1);
    if (leaving !== undefined) await this.#logOut(leaving);
  }

  async #logInCustomer(): Promise<void> {
    const subject = `customer-${randomInt(1000, 10_000)}`;
    this.#customers.push(await this.#logIn(subject, randomInt(DEVICES.length)));
  }

  async #logIn(subject: string, device: number): Promise<CreatedSession> {
    const [name, agent] = DEVICES[device % DEVICES.length] ?? DEVICES[0];
    const ipAddress = `${NETWORKS[device % NETWORKS.length] ?? ""}${randomInt(2, 250)}`;
    return await this.#login.create({
      subject,
      clientId: "shop",
      device: { id: `${subject}-${device}`, name, ipAddress, userAgent: `Mozilla/5.0 ${agent}` },
      aal: 2,
      amr: ["pwd", "otp"],
      attributes: { locale: "en", plan: "standard" },
    });
  }

  async #logOut({ session: { sessionId, subject } }: CreatedSession): Promise<void> {
    const initiatingEntity = "user";
    await (randomInt(4) === 0
      ? this.#login.revokeSubject(subject, { reason: "credential-change", initiatingEntity })
      : this.#login.revoke({ sessionId }, { reason: "user-logout", initiatingEntity }));
  }
}
