import { eventually } from "../../test/kit/time/eventually.ts";
import type { Bench } from "../runner/scenario.ts";
import { type App, startApp } from "./apps.ts";
import type { Library } from "./libraries.ts";

export const REQUEST_TIMEOUT_MS = 10_000;
/** A request that fails on a busy machine is retried, as a user would retry it. */
const RETRY = { intervalMs: 100, timeoutMs: 120_000 };

/** Sends a browser's requests to one process of a library's application. */
export class AppClient {
  readonly #app: App;

  private constructor(app: App) {
    this.#app = app;
  }

  static async start(bench: Bench, library: Library, storeUrl: string): Promise<AppClient> {
    return new AppClient(
      await startApp(bench, library.app, { args: [storeUrl, library.variant ?? ""] }),
    );
  }

  /** Returns a copy of the login's cookies, which later responses do not change. */
  async login(): Promise<string> {
    const { headers } = await this.#postUntilOk("/login", "");
    return headers
      .getSetCookie()
      .map((cookie) => cookie.split(";", 1).join(""))
      .join("; ");
  }

  async logout(cookies: string): Promise<void> {
    await this.#postUntilOk("/logout", cookies);
  }

  /** Requests the page that needs a login. Returns the status, or undefined after a timeout. */
  async visit(cookies: string): Promise<number | undefined> {
    try {
      return (await this.#send("GET", "/me", cookies)).status;
    } catch (error) {
      if (error instanceof DOMException && error.name === "TimeoutError") return undefined;
      throw error;
    }
  }

  /** Retries `visit` until the application either accepts or rejects the session. */
  async accepts(cookies: string): Promise<boolean> {
    const finalStatus = await eventually(async () => {
      const status = await this.visit(cookies);
      return (status === 200 || status === 401) && status;
    }, RETRY);
    return finalStatus === 200;
  }

  /** Requests a page that takes `ms`, and then increments a view counter in the session. */
  async visitSlowPage(cookies: string, ms: number): Promise<void> {
    await this.#send("POST", `/slow?ms=${ms}`, cookies);
  }

  async stop(): Promise<void> {
    await this.#app.child.kill();
  }

  async #postUntilOk(path: string, cookies: string): Promise<Response> {
    return await eventually(async () => {
      const response = await this.#send("POST", path, cookies);
      return response.ok && response;
    }, RETRY);
  }

  async #send(method: string, path: string, cookies: string): Promise<Response> {
    const { origin } = this.#app;
    const response = await fetch(`${origin}${path}`, {
      method,
      headers: { cookie: cookies, origin },
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    });
    // An unread body would prevent the connection's reuse.
    await response.arrayBuffer();
    return response;
  }
}
