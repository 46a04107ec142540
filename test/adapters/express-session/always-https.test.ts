import { session, type SessionOptions } from "@coatcheck/client/express-session";
import { describe, expect, it, vi } from "vitest";

import { onNode } from "../web/frameworks/http.ts";
import { connect, openSite } from "../web/site.ts";
import { collectWarnings, openMigration, openShop } from "./shop.ts";

const INNER_PROXY = { "x-forwarded-proto": "http" };
const NATIVE_APP = { ...INNER_PROXY, "user-agent": "Shop/3.1 CFNetwork/1408.0.4 Darwin/22.5.0" };
const SAFARI_15 = { ...INNER_PROXY, "user-agent": "Mozilla/5.0 Version/15.6 Safari/605.1.15" };
const WARNING: unknown = expect.stringMatching(/ignored an old session cookie.*alwaysHttps: true/);

/** Gives a visitor a cart in the old store, and then switches to the replacement. */
async function openMoving(options: Partial<SessionOptions> = {}) {
  const both = await openMigration(options);
  const { id } = await both.visitor.open("/set?cart=coat");
  both.visitor.instances = [both.current];
  async function home(headers: object): Promise<unknown> {
    return await (await both.visitor.send("/", { headers })).json();
  }
  return { ...both, id, home, warnings: collectWarnings() };
}

describe.each([
  ["a native app", NATIVE_APP],
  ["Safari 15", SAFARI_15],
])("%s behind a proxy that reports plain HTTP", (_name, headers) => {
  it("has its session moved and its changes saved with alwaysHttps", async () => {
    const { visitor, id, home, warnings } = await openMoving({ alwaysHttps: true });

    const { status } = await visitor.send("/set?theme=dark", { headers });

    expect(status).toBe(302);
    expect(await home(headers)).toMatchObject({ id, cart: "coat", theme: "dark" });
    expect(warnings).toEqual([]);
  });

  it("causes one warning without the option, and keeps its old session", async () => {
    const { visitor, id, home, warnings } = await openMoving();

    expect(await home(headers)).not.toHaveProperty("cart");
    expect(await home(headers)).not.toHaveProperty("cart");

    expect(warnings).toEqual([WARNING]);
    expect(warnings.join()).not.toContain(id);
    expect(await visitor.open()).toMatchObject({ id, cart: "coat" });
  });
});

it("gives the logger the warning once too", async () => {
  const logger = { info: vi.fn(), warn: vi.fn() };
  const { home } = await openMoving({ logger });

  await home(NATIVE_APP);
  await home(NATIVE_APP);

  expect(logger.warn.mock.calls.map((call) => JSON.stringify(call))).toEqual([WARNING]);
});

it.each([
  [false, {}, [WARNING]],
  [true, { user: { id: 7 } }, []],
])(
  "with alwaysHttps: %s, shows a visitor who has a token and a later old login %j",
  async (alwaysHttps, shown, expected) => {
    const { old, current, visitor, at, home, warnings } = await openMoving({ alwaysHttps });
    await at(current);
    await at(old, "/login?username=7&password=right");
    visitor.instances = [current];

    const { user } = (await home(NATIVE_APP)) as { user?: unknown };

    expect([{ user }, warnings]).toEqual([shown, expected]);
  },
);

it.each([false, true])(
  "with alwaysHttps: %s, neither moves nor warns in another site's frame",
  async (alwaysHttps) => {
    const { home, warnings } = await openMoving({ alwaysHttps });
    const frame = { ...INNER_PROXY, "sec-fetch-site": "cross-site", "sec-fetch-dest": "iframe" };

    expect(await home(frame)).not.toHaveProperty("cart");
    expect(warnings).toEqual([]);
  },
);

it("detects a stolen old cookie that claims plain HTTP", async () => {
  const { clock, visitor, home, stored } = await openMoving({ alwaysHttps: true });
  const thief = visitor.copy();
  await home(NATIVE_APP);
  clock.shiftMs = 61_000;

  await thief.send("/", { headers: NATIVE_APP });

  expect(await stored()).toMatchObject({ ended: { reason: "token-reuse" } });
});

it('selects the Secure cookie for secure: "auto"', async () => {
  const { visitor } = await openShop({ alwaysHttps: true, cookie: { secure: "auto" } });

  await visitor.send("/set?cart=coat", { headers: INNER_PROXY });

  expect(visitor.cookie("__Host-session")?.secure).toBe(true);
});

it.each([
  [false, "200 nobody", [WARNING]],
  [true, "200 ada", []],
])("with alwaysHttps: %s, another adapter responds with %s", async (alwaysHttps, is, expected) => {
  const id = "an old session id";
  const imported = { name: "sid", idOf: () => id, keep: true };
  const { sessions, browser } = await openSite(onNode, { imported, alwaysHttps });
  await sessions.importSession(id, { subject: "ada" });
  browser.store("sid=1");
  const warnings = collectWarnings();

  const first = await browser.get("open", { headers: NATIVE_APP });
  const second = await browser.get("open", { headers: NATIVE_APP });

  expect([first.is, second.is, warnings]).toEqual([is, is, expected]);
});

it("refuses a value that is not a boolean", () => {
  expect(() =>
    session(connect("127.0.0.1:1"), { subject: "passport", alwaysHttps: "false" as never }),
  ).toThrow(/Invalid alwaysHttps.*true or false/);
});
