import assert from "node:assert/strict";

import { CookieJar } from "tough-cookie";

export const PASSWORD = "correct horse battery";

const USER_AGENT = "Mozilla/5.0 (Android 15; Mobile; rv:140.0) Gecko/140.0 Firefox/140.0";

/** An HTTP client with a cookie jar. It follows no redirect. */
export class Shopper {
  readonly jar: CookieJar;

  constructor(jar = new CookieJar(undefined, { prefixSecurity: "strict" })) {
    this.jar = jar;
  }

  /** Sends a GET, or a POST if there is a form. */
  async send(url: string, form?: Record<string, string>): Promise<Response> {
    const response = await fetch(url, {
      redirect: "manual",
      headers: { cookie: await this.jar.getCookieString(url), "user-agent": USER_AGENT },
      ...(form !== undefined && { method: "POST", body: new URLSearchParams(form) }),
    });
    for (const cookie of response.headers.getSetCookie()) await this.jar.setCookie(cookie, url);
    return response;
  }

  async read(url: string): Promise<string> {
    return await (await this.send(url)).text();
  }

  async status(url: string): Promise<number> {
    return (await this.send(url)).status;
  }

  /** Returns the value of a hidden field of a page. */
  async hidden(url: string, name: string): Promise<string> {
    return new RegExp(`name="${name}"\\s+value="([^"]*)"`).exec(await this.read(url))?.[1] ?? "";
  }

  /** Sends a form with the CSRF token of the front page. */
  async submit(url: string, form: Record<string, string> = {}): Promise<Response> {
    return await this.send(url, {
      _csrf: await this.hidden(new URL(url).origin, "_csrf"),
      ...form,
    });
  }

  async logIn(origin: string, password = PASSWORD): Promise<this> {
    assert.equal((await this.submit(`${origin}/login`, { name: "ada", password })).status, 303);
    return this;
  }

  /** Returns a second client with a copy of the current cookies. */
  async copy(): Promise<Shopper> {
    return new Shopper(await this.jar.clone());
  }
}
