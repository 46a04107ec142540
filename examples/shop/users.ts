import { randomBytes, scrypt, timingSafeEqual } from "node:crypto";

import { TOTP } from "otpauth";
import { RateLimiterMemory } from "rate-limiter-flexible";

import { Problem } from "./http.ts";

/**
 * One of the scrypt settings that OWASP's password storage cheat sheet recommends. It uses 16 MiB.
 */
const SCRYPT = { N: 2 ** 14, r: 8, p: 5 };

interface Credential {
  readonly salt: Buffer;
  readonly hash: Buffer;
}

interface Account {
  credential: Credential;
  readonly totp: TOTP;
  /** The TOTP time step of the last accepted code, which prevents a code from being used twice. */
  spentPeriod: number;
}

/** An in-memory substitute for your user database. Coatcheck does not store or check passwords. */
export class Users {
  readonly #users = new Map<string, Account>();
  /** Allows five wrong guesses in 15 minutes, because a six-digit code is easy to brute-force. */
  readonly #guesses = new RateLimiterMemory({ points: 5, duration: 15 * 60 });

  /** Adds a user, and returns the TOTP generator with the secret for their authenticator app. */
  async add(name: string, password: string): Promise<TOTP> {
    const totp = new TOTP({ issuer: "Coat shop", label: name });
    this.#users.set(name, { credential: await derive(password), totp, spentPeriod: 0 });
    return totp;
  }

  /**
   * Returns true if the password is correct. An unknown name takes as long as a known one,
   * so that timing does not reveal which users exist.
   */
  async checkPassword(name: string, password: string): Promise<boolean> {
    await this.#countGuess(`password ${name}`);
    const credential = this.#users.get(name)?.credential;
    const { hash } = await derive(password, credential?.salt);
    if (credential === undefined || !timingSafeEqual(hash, credential.hash)) return false;
    await this.#guesses.delete(`password ${name}`);
    return true;
  }

  async setPassword(name: string, password: string): Promise<void> {
    this.#get(name).credential = await derive(password);
  }

  /** Returns true if a one-time code is correct and unused, and marks it as used. */
  async spendCode(name: string, code: string): Promise<boolean> {
    await this.#countGuess(`code ${name}`);
    const account = this.#get(name);
    const timestamp = Date.now();
    const drift = /^\d{6}$/.test(code) ? account.totp.validate({ token: code, timestamp }) : null;
    if (drift === null) return false;
    const period = account.totp.counter({ timestamp }) + drift;
    if (period <= account.spentPeriod) return false;
    account.spentPeriod = period;
    await this.#guesses.delete(`code ${name}`);
    return true;
  }

  #get(name: string): Account {
    const account = this.#users.get(name);
    if (account === undefined) throw new Problem(403, "You have no account in this shop.");
    return account;
  }

  async #countGuess(key: string): Promise<void> {
    await this.#guesses.consume(key).catch(() => {
      throw new Problem(429, "Too many wrong attempts. Please try again in 15 minutes.");
    });
  }
}

function derive(password: string, salt: Buffer = randomBytes(16)): Promise<Credential> {
  return new Promise((resolve, reject) => {
    scrypt(password.normalize("NFC"), salt, 32, SCRYPT, (error, hash) => {
      if (error === null) resolve({ salt, hash });
      else reject(error);
    });
  });
}
