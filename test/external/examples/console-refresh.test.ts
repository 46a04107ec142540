import { setTimeout as sleep } from "node:timers/promises";

import type { SessionClient } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { startConsoleAuthority } from "../../api/console/deployment.ts";
import { suiteBrowser } from "./console-setup.ts";
import type { ConsoleTab } from "./console-tab.ts";

const { openConsole } = suiteBrowser();

/** Opens a console whose clock the test can move. */
async function start(): Promise<{ shop: SessionClient; tab: ConsoleTab }> {
  const backend = await startConsoleAuthority();
  const tab = await openConsole(backend.authority);
  await tab.sees("Recent sessions");
  await tab.page.clock.install();
  await tab.page.reload();
  return { shop: backend.service("shop"), tab };
}

/** Creates a session that is newer than all others, and returns its id. */
async function logIn(shop: SessionClient, subject: string): Promise<string> {
  await sleep(2);
  return (await shop.create({ subject })).session.sessionId;
}

describe("Ended sessions", () => {
  it("shows a Revoke all that leaves the active sessions unchanged", async () => {
    const { tab } = await start();
    await tab.search("ada");
    await tab.sees("No ended sessions found");
    await tab.page.clock.pauseAt(Date.now() + 30_000);
    await tab.click("Revoke all");
    await tab.page.getByLabel("Note").fill("Ticket 7");

    await tab.click("Revoke all sessions");
    await tab.sees("No session matched");
    // Enough for the page's effects, but not for a timed refresh.
    await tab.page.clock.runFor(500);

    expect(await tab.rows("Ended sessions")).toEqual([expect.stringContaining("Ticket 7")]);
  });

  it("shows a session that began and ended between two polls", async () => {
    const { shop, tab } = await start();
    await tab.search("ada");
    await tab.sees("No ended sessions found");
    await tab.page.clock.pauseAt(Date.now() + 30_000);
    const sessionId = await logIn(shop, "ada");
    await shop.revoke({ sessionId });

    await tab.seesAfterRefresh(sessionId);

    expect(await tab.rows("Ended sessions")).toEqual([expect.stringContaining(sessionId)]);
  });
});

describe("the focus", () => {
  it.each([3, 25])(
    "stays on a user in Recent sessions when a refresh adds %i rows",
    async (count) => {
      const { shop, tab } = await start();
      for (const subject of ["bob", "ada", "eve"]) await logIn(shop, subject);
      await tab.search("");
      const table = tab.page.getByRole("table", { name: "Recent sessions" });
      await table.getByRole("link", { name: "ada", exact: true }).focus();

      for (let index = 1; index <= count; index += 1) await logIn(shop, `user-${index}`);
      await tab.seesAfterRefresh(`user-${count}`);

      expect(await tab.focused()).toBe("ada");
      await tab.page.keyboard.press("Enter");
      await tab.page.getByRole("heading", { name: "ada", exact: true }).waitFor();
      expect(await tab.focused()).toBe("Users");
    },
  );

  it("stays in Ended sessions when another session ends, and follows Show all", async () => {
    const { shop, tab } = await start();
    const ids: string[] = [];
    for (let count = 0; count < 12; count += 1) {
      ids.push(await logIn(shop, "ada"));
      await shop.revokeSubject("ada");
    }
    const sessionId = await logIn(shop, "ada");
    await tab.search("ada");
    await tab.click("Show all 12");
    await tab.sees("Show fewer");
    expect(await tab.focused()).toContain(ids[1]);
    await tab.page.keyboard.press("Tab");

    await shop.revoke({ sessionId });
    await tab.seesAfterRefresh("All sessions have ended");

    await tab.page.getByRole("link", { name: sessionId }).waitFor();
    expect(await tab.rows("Ended sessions")).toHaveLength(13);
    expect(await tab.focused()).toBe(ids[1]);
  });

  it("goes to the list, and not to another Revoke, when its session ends", async () => {
    const { shop, tab } = await start();
    const sessionId = await logIn(shop, "ada");
    await logIn(shop, "ada");
    await tab.search("ada");
    await tab.page.getByRole("button", { name: "Revoke", exact: true }).first().focus();

    await shop.revoke({ sessionId });
    await tab.seesAfterRefresh("1 active session");

    expect(await tab.page.locator("section:focus").innerText()).toContain("1 active session");
  });

  it("follows Next and Previous to the first row of the page", async () => {
    const { shop, tab } = await start();
    for (let index = 1; index <= 100; index += 1) await logIn(shop, `user-${index}`);
    await tab.go("Audit trail");

    for (const [button, first] of [
      ["Next", "user-50"],
      ["Previous", "user-100"],
    ] as const) {
      await tab.page.getByRole("button", { name: button }).press("Enter");
      await tab.sees(first);
      expect(await tab.isInView("tbody tr")).toBe(true);
      await tab.page.keyboard.press("Tab");
      expect(await tab.focused()).toBe(first);
    }
  });
});
