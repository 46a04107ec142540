import { type Child, startChild } from "../../test/kit/process/child.js";
import { eventually } from "../../test/kit/time/eventually.js";
import type { Contestant } from "./libraries.js";

/** The longest time that a user waits for a page, in ms. */
const PATIENCE_MS = 10_000;
/** The longest wait for a process to listen: many start at once. */
export const START_TIMEOUT_MS = 300_000;
/** The repeats of a request that a busy machine did not answer in time: users try again too. */
const AGAIN = { intervalMs: 100, timeoutMs: 120_000 };

/** A copy of the cookies of a login, which no later answer changes. */
export type Cookies = string;

/** A process of a contestant's application, as browsers reach it. */
export class AppProcess {
  readonly #child: Child;
  readonly #origin: string;

  private constructor(child: Child, port: string) {
    this.#child = child;
    this.#origin = `http://127.0.0.1:${port}`;
  }

  /** Starts one whose store is at this address. */
  static async start({ app, variant = "" }: Contestant, storeUrl: string): Promise<AppProcess> {
    const child = startChild(`bench/compare/${app}`, {
      args: [storeUrl, variant],
      env: { NODE_ENV: "production" },
    });
    const [, port = ""] = await child.waitForLine(/^listens on (\d+)$/m, START_TIMEOUT_MS);
    return new AppProcess(child, port);
  }

  async login(): Promise<Cookies> {
    const response = await eventually(async () => {
      const answer = await this.#send("POST", "/login");
      return answer.ok && answer;
    }, AGAIN);
    const cookies = response.headers.getSetCookie();
    return cookies.map((cookie) => cookie.split(";", 1).join("")).join("; ");
  }

  async logout(cookies: Cookies): Promise<void> {
    await eventually(async () => (await this.#send("POST", "/logout", cookies)).ok, AGAIN);
  }

  /** Asks for a page that only a logged-in user gets. Returns the status; undefined without any. */
  async visit(cookies: Cookies): Promise<number | undefined> {
    try {
      return (await this.#send("GET", "/me", cookies)).status;
    } catch (error) {
      if (error instanceof DOMException && error.name === "TimeoutError") return undefined;
      throw error;
    }
  }

  /** Asks for that page until the answer is yes or no. */
  async accepts(cookies: Cookies): Promise<boolean> {
    const status = await eventually(async () => {
      const answer = await this.visit(cookies);
      return (answer === 200 || answer === 401) && answer;
    }, AGAIN);
    return status === 200;
  }

  /** Asks for a page that takes `ms`, and counts its views in the session. */
  async visitSlowPage(cookies: Cookies, ms: number): Promise<void> {
    await this.#send("POST", `/slow?ms=${ms}`, cookies);
  }

  async stop(): Promise<void> {
    await this.#child.kill();
  }

  async #send(method: string, path: string, cookies: Cookies = ""): Promise<Response> {
    const response = await fetch(`${this.#origin}${path}`, {
      method,
      headers: { cookie: cookies, origin: this.#origin },
      signal: AbortSignal.timeout(PATIENCE_MS),
    });
    // An unread body would keep the connection.
    await response.arrayBuffer();
    return response;
  }
}
