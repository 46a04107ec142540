import { setTimeout as sleep } from "node:timers/promises";

import { describe, expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { application } from "./application.ts";
import { Browser, listen, startProvider } from "./provider.ts";

const BOUND_MS = 1_000;

/** Starts an authority, a provider and two application instances. The first receives logouts. */
async function start({ sendsSid }: { sendsSid: boolean }) {
  const authority = await deployment.startAuthority({ maxStalenessMs: BOUND_MS });
  const [first, second] = await Promise.all([listen(), listen()]);
  const provider = await startProvider({
    redirect_uris: [`${first.url}/callback`, `${second.url}/callback`],
    backchannel_logout_uri: `${first.url}/logout/backchannel`,
    backchannel_logout_session_required: sendsSid,
  });
  const clients = [first, second].map((instance) => {
    const sessions = deployment.sdk(authority);
    instance.serve(application(sessions, provider.config, instance.url));
    return sessions;
  });
  for (const part of [first, second, provider]) deployment.use(part);

  /** Logs a new browser in at the second instance, and waits until both have cached its session. */
  async function logIn(user: string): Promise<Browser> {
    const browser = new Browser();
    expect((await browser.logIn(`${second.url}/login`, user)).text).toBe(`user:${user}`);
    const token = [...browser.cookies].find(([name]) => name.startsWith("__Host-"))?.[1] ?? "";
    for (const client of clients) await warmCache(client, token);
    return browser;
  }

  async function statuses(browser: Browser): Promise<number[]> {
    const pages = await Promise.all([first, second].map(({ url }) => browser.visit(`${url}/me`)));
    return pages.map(({ status }) => status);
  }
  return { provider, logIn, statuses };
}

describe("a logout at oidc-provider", () => {
  it("with sid and sub ends that login at both instances, and no other", async () => {
    const { provider, logIn, statuses } = await start({ sendsSid: true });
    const [laptop, phone] = [await logIn("ada"), await logIn("ada")];

    await laptop.logOutAt(provider);
    await sleep(BOUND_MS);

    expect(await statuses(laptop)).toEqual([401, 401]);
    expect(await statuses(phone)).toEqual([200, 200]);
  });

  it("with only sub ends all of the user's logins, who can then log in again", async () => {
    const { provider, logIn, statuses } = await start({ sendsSid: false });
    const [laptop, phone, other] = [await logIn("ada"), await logIn("ada"), await logIn("grace")];

    await laptop.logOutAt(provider);
    await sleep(BOUND_MS);

    expect(await statuses(laptop)).toEqual([401, 401]);
    expect(await statuses(phone)).toEqual([401, 401]);
    expect(await statuses(other)).toEqual([200, 200]);
    expect(await statuses(await logIn("ada"))).toEqual([200, 200]);
  });
});
