import type { Server } from "node:http";
import type { AddressInfo } from "node:net";

import { CookieJar } from "tough-cookie";

const SITE = "https://shop.example";

/** What the application's home page shows. */
interface Home {
  readonly user?: { readonly id: number };
  readonly cart?: unknown;
  readonly theme?: unknown;
  readonly errors: readonly string[];
  readonly id: string;
}

/** A browser behind a TLS proxy that sends its requests to the instances in turn. */
export class Visitor {
  instances: readonly Server[];
  readonly jar: CookieJar;
  #sent = 0;

  constructor(instances: readonly Server[], jar = new CookieJar()) {
    this.instances = instances;
    this.jar = jar;
  }

  get token(): string | undefined {
    return this.cookie("__Host-session")?.value;
  }

  cookie(name: string) {
    return this.jar.getCookiesSync(SITE).find(({ key }) => key === name);
  }

  /** Returns a visitor with the current cookies, such as a thief or another tab. */
  copy(): Visitor {
    return new Visitor(this.instances, this.jar.cloneSync());
  }

  /** Sends one request, and follows no redirect. */
  async send(path: string, init: { method?: string; headers?: object } = {}): Promise<Response> {
    const { port } = this.instances[this.#sent++ % this.instances.length]?.address() as AddressInfo;
    const cookie = this.jar.getCookieStringSync(SITE);
    const response = await fetch(`http://127.0.0.1:${port}${path}`, {
      ...init,
      redirect: "manual",
      headers: { cookie, "x-forwarded-proto": "https", ...init.headers },
    });
    for (const value of response.headers.getSetCookie()) this.jar.setCookieSync(value, SITE);
    return response;
  }

  /** Returns the status and body of a response, such as `500 error: …`. */
  async read(path: string): Promise<string> {
    const response = await this.send(path);
    return `${response.status} ${await response.text()}`;
  }

  /** Opens a page that is or redirects to the home page. */
  async open(path = "/"): Promise<Home> {
    const response = await this.send(path);
    const text = await response.text();
    if (response.status === 302) return await this.open(response.headers.get("location") ?? "");
    if (response.status !== 200) throw new Error(`${path}: ${response.status} ${text}`);
    return JSON.parse(text) as Home;
  }

  async logIn(id: number): Promise<Home> {
    return await this.open(`/login?username=${id}&password=right`);
  }
}
