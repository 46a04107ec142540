import { type Browser, chromium, type Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { PASSWORD, Shopper } from "./shopper.ts";
import { serve, startTwoShops } from "./two-shops.ts";

let browser: Browser;

beforeAll(async () => {
  browser = await chromium.launch({
    executablePath: process.env["COATCHECK_TEST_CHROMIUM"] ?? "/usr/bin/chromium",
    // Real browsers have the back/forward cache, which Playwright disables by default.
    ignoreDefaultArgs: ["--disable-back-forward-cache"],
  });
});

afterAll(() => browser.close());

/** Opens the first tab of a new profile. Each tab notes the pages that come from the back/forward cache. */
async function open(url: string): Promise<Page> {
  const context = await browser.newContext();
  onTestFinished(() => context.close());
  context.setDefaultTimeout(60_000);
  await context.addInitScript(`addEventListener("pageshow", ({ persisted }) => {
    if (persisted) sessionStorage.restored = location.pathname;
  })`);
  const tab = await context.newPage();
  await tab.goto(url);
  return tab;
}

async function openSecondTab(tab: Page, url: string): Promise<Page> {
  const other = await tab.context().newPage();
  await other.goto(url);
  return other;
}

/** Presses a button or a link, and waits for the next page. */
async function press(tab: Page, name: string, role: "button" | "link" = "button"): Promise<void> {
  await Promise.all([tab.waitForEvent("load"), tab.getByRole(role, { name, exact: true }).click()]);
}

async function logIn(tab: Page): Promise<Page> {
  await tab.getByLabel("Name").fill("ada");
  await tab.getByLabel("Password").fill(PASSWORD);
  await press(tab, "Log in");
  return tab;
}

/** Goes back, and waits for a page to load. `goBack` cannot follow into the back/forward cache. */
async function goBack(tab: Page): Promise<{ title: string; restored?: string }> {
  await Promise.all([tab.waitForEvent("load"), tab.evaluate("setTimeout(() => history.back())")]);
  return await tab.evaluate(
    `({ title: document.querySelector("h1").textContent, restored: sessionStorage.restored })`,
  );
}

/** Saves screenshots, and checks that nothing is wider than the screen. */
async function takeScreenshots(tab: Page, name: string): Promise<void> {
  for (const width of [390, 1280]) {
    await tab.setViewportSize({ width, height: 600 });
    await tab.screenshot({
      path: `${import.meta.dirname}/screenshots/${name}-${width}.png`,
      fullPage: true,
    });
    expect(await tab.evaluate("document.documentElement.scrollWidth")).toBe(width);
  }
}

describe("the shop, in Chromium", () => {
  it("leads from a cart through the login and a step-up to the payment", async () => {
    const { one, authenticator } = await startTwoShops();
    const tab = await open(one);
    await press(tab, "Add Parka");
    await press(tab, "Add Raincoat");
    await takeScreenshots(tab, "cart");
    await press(tab, "Check out", "link");
    await takeScreenshots(tab, "login");
    await logIn(tab);
    await takeScreenshots(tab, "step-up");
    await tab.getByLabel("One-time code").fill(authenticator.generate());
    await press(tab, "Confirm");
    expect(await tab.innerText("main")).toContain("Total: €230");
    await takeScreenshots(tab, "checkout");
    await press(tab, "Pay");

    expect(await tab.innerText("main")).toMatch(/Thank you.*Your cart is empty/s);
  });

  it("hides the cookie from scripts, and refuses a form from another origin", async () => {
    const { one } = await startTwoShops();
    const tab = await logIn(await open(`${one}/login`));
    const cookie = (await tab.context().cookies()).find(({ name }) => name === "__Host-session");
    expect(cookie).toMatchObject({
      httpOnly: true,
      secure: true,
      sameSite: "Lax",
      domain: "localhost",
      path: "/",
    });
    expect((Number(cookie?.expires) - Date.now() / 1_000) / 3_600).toBeCloseTo(12, 1);
    expect(await tab.evaluate("document.cookie")).toMatch(/^__Host-session-csrf=[^;]+$/);

    const csrf = await tab.locator("[name=_csrf]").first().inputValue();
    const port = await serve((_req, res) => {
      res.setHeader("content-type", "text/html");
      res.end(
        `<form method="post" action="${one}/logout"><button name="_csrf" value="${csrf}">Win`,
      );
    });
    // The second origin is the same site, so SameSite allows the cookie.
    for (const host of ["127.0.0.1", "localhost"]) {
      await tab.goto(`http://${host}:${port}`);
      await press(tab, "Win");
      expect(await tab.getByRole("alert").innerText()).toBe("The request came from another site.");
    }
    await takeScreenshots(tab, "forbidden");
    expect((await tab.goto(`${one}/devices`))?.status()).toBe(200);
  });

  it("keeps the feed after a password change in another tab, and ends it after a logout there", async () => {
    const { one, two } = await startTwoShops();
    const tab = await logIn(await open(`${one}/account`));
    await tab.getByText("clock says").waitFor();
    const other = await openSecondTab(tab, `${two}/account`);

    await other.getByLabel("Current password").fill(PASSWORD);
    await other.getByLabel("New password").fill("a longer and newer one");
    await Promise.all([
      tab.waitForResponse((response) => response.url().endsWith("/feed") && response.ok()),
      press(other, "Change password"),
    ]);
    await tab.getByText("clock says").waitFor();
    await takeScreenshots(other, "account");
    await press(other, "Log out");

    await tab.getByText("The feed has ended").waitFor();
    expect(await tab.innerText("body")).not.toContain("ada");
    await takeScreenshots(tab, "feed-ended");
    expect(await tab.context().cookies()).toEqual([]);
  });

  it("shows no private page by the back button after a logout in another tab", async () => {
    const { one, two } = await startTwoShops();
    const tab = await open(one);
    await press(tab, "Log in", "link");
    // This proves that the back/forward cache is enabled.
    expect(await goBack(tab)).toEqual({ title: "Coats", restored: "/" });
    await tab.evaluate("sessionStorage.clear()");
    await press(tab, "Log in", "link");
    await logIn(tab);
    await press(tab, "Devices", "link");
    await press(tab, "Coat shop", "link");

    await press(await openSecondTab(tab, two), "Log out");

    expect(await goBack(tab)).toEqual({ title: "Log in", restored: undefined });
  });

  it("shows the login by the back button after a logout from another device", async () => {
    const { one } = await startTwoShops();
    const phone = await new Shopper().logIn(one);
    const tab = await logIn(await open(`${one}/login`));
    await press(tab, "Devices", "link");
    await takeScreenshots(tab, "devices");
    await press(tab, "Coat shop", "link");

    await phone.submit(`${one}/devices/end-others`);

    expect((await goBack(tab)).title).toBe("Log in");
  });

  it("responds with 503 in an outage, and the user is still logged in after it", async () => {
    const { one, network } = await startTwoShops();
    const tab = await logIn(await open(`${one}/account`));
    const cookies = await tab.context().cookies();

    network.cut();
    await eventually(async () => (await tab.reload())?.status() === 503, { intervalMs: 500 });
    expect(await tab.innerText("h1")).toBe("Back in a moment");
    await takeScreenshots(tab, "outage");
    network.heal();

    await eventually(async () => (await tab.reload())?.status() === 200, { intervalMs: 500 });
    expect(await tab.innerText("h1")).toBe("Hello, ada");
    expect(await tab.context().cookies()).toEqual(cookies);
  });
});
