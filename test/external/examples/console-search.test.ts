import { setTimeout as sleep } from "node:timers/promises";

import { systemClock } from "#server/base/clock.ts";
import { describe, expect, it } from "vitest";

import { KEYS, startConsoleAuthority } from "../../api/console/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { startOnRedis, suiteBrowser } from "./console-setup.ts";

const { openConsole } = suiteBrowser();

describe("a search that finds no active session", () => {
  it("names a typo as a cause for a session id with one wrong character", async () => {
    const backend = await startConsoleAuthority();
    const { sessionId } = (await backend.service("shop").create({ subject: "ada" })).session;
    const tab = await openConsole(backend.authority);

    await tab.search(sessionId.slice(0, -1) + (sessionId.endsWith("a") ? "b" : "a"));
    await tab.sees("Check the id for a typo");
    for (const [tenant, title] of [
      ["", "Enter the user's tenant"],
      ["acme", "No active sessions"],
    ] as const) {
      await tab.search("OaM3kQ9sT1vXz5bD7fH2jL4n", tenant);
      await tab.sees(title);
      await tab.sees("If you meant a session id, it has a typo");
    }
  });

  it.each([
    ["memory", startConsoleAuthority],
    ["Redis", startOnRedis],
  ])("says after a reload that Revoke all matched nothing, on the %s store", async (_, start) => {
    const backend = await start();
    const shop = backend.service("shop");
    await shop.create({ subject: "ada", device: { name: "Laptop" } });
    const tab = await openConsole(backend.authority);
    await tab.search("adda");
    await tab.click("Revoke all");
    await tab.click("Revoke all sessions");
    await tab.sees("No session matched");

    await tab.page.reload();

    expect(await tab.rows("Ended sessions")).toEqual([
      expect.stringContaining("by the caller support No session matched"),
    ]);
    await tab.sees("The search has a typo");
    await shop.revokeSubject("ada");
    await sleep(2);
    await shop.revokeSubject("ada");
    await tab.search("ada");
    await tab.sees("Laptop");
    expect(await tab.rows("Ended sessions")).toEqual([
      expect.stringContaining("No session matched"),
      expect.stringContaining("Laptop"),
    ]);
    await tab.go("Audit trail");
    await tab.sees("Any matching sessions revoked");
  });

  it("says that all sessions have ended, also once their records are deleted", async () => {
    let aheadMs = 0;
    const clock = { ...systemClock, wallMs: () => systemClock.wallMs() + aheadMs };
    const backend = await startConsoleAuthority({ clock });
    const api = deployment.api(backend.authority, { serviceKey: KEYS.support });
    const ada = { tenantId: "acme", subject: "ada" };
    const { session } = await backend.service("shop").create({ subject: "ada" });
    await api.revokeSubject({
      ...ada,
      scope: { $case: "exceptSessionId", value: session.sessionId },
    });
    aheadMs += 1000;
    await api.revokeSubject(ada);
    const tab = await openConsole(backend.authority);

    await tab.search("ada");
    await tab.sees("All sessions have ended");
    aheadMs += 11 * 60_000;
    await eventually(async () => (await api.find(ada)).sessions.length === 0);
    await tab.page.reload();

    await tab.sees("All sessions have ended");
    // The trail does not show which of the two revocations ended the session.
    expect(await tab.rows("Ended sessions")).toEqual([
      expect.stringContaining("Cannot tell which sessions matched"),
      expect.stringContaining("Cannot tell which sessions matched"),
    ]);
    backend.grant({ roles: ["revoker"], tenants: "*" });
    await tab.page.reload();
    await tab.sees("The search has a typo, or any earlier sessions have ended");
  });

  it("does not say that nothing matched once a session's record may be deleted", async () => {
    const clock = { ...systemClock, wallMs: () => systemClock.wallMs() - 11 * 60_000 };
    const backend = await startConsoleAuthority({ clock });
    const api = deployment.api(backend.authority, { serviceKey: KEYS.support });
    await api.revokeSubject({ tenantId: "acme", subject: "ada" });
    const tab = await openConsole(backend.authority);

    await tab.search("ada");

    await tab.sees("Cannot tell whether a session matched");
    expect(await tab.rows("Ended sessions")).toEqual([expect.stringContaining("All devices")]);
  });

  it("does not say that nothing matched if the history is incomplete", async () => {
    const backend = await startConsoleAuthority();
    const shop = backend.service("shop");
    await shop.create({ subject: "ada" });
    for (let batch = 0; batch < 51; batch += 1) {
      const change = { remove: ["role"] };
      await Promise.all(Array.from({ length: 10 }, () => shop.updateSubject("ada", change)));
    }
    await shop.revokeSubject("ada");
    await sleep(2);
    await shop.revokeSubject("ada");
    const tab = await openConsole(backend.authority);

    await tab.search("ada");

    await tab.sees("This history is incomplete");
    expect((await tab.rows("Ended sessions"))[0]).toContain("Cannot tell whether");
  });
});

describe("pasted spaces", () => {
  it("are trimmed in every field", async () => {
    const backend = await startConsoleAuthority();
    const { session } = await backend.service("shop").create({ subject: "ada" });
    const tab = await openConsole(backend.authority);

    await tab.search(" ada\u00a0", "acme ");
    await tab.sees("1 active session");
    expect(await tab.page.getByLabel("Tenant").inputValue()).toBe("acme");
    await tab.go("Audit trail");
    await tab.page.getByLabel("Tenant").fill("acme\t");
    await tab.page.getByLabel("User", { exact: true }).fill("ada ");
    await tab.page.getByLabel("Session id").fill(`${session.sessionId} `);
    await tab.click("Search");
    await tab.sees("Spaces around your input were removed");
    expect(await tab.rows("Audit trail")).toEqual([expect.stringContaining("Session created")]);
    expect(await tab.defects()).toEqual([]);
    await tab.go("Session counts");
    await tab.page.getByLabel("Tenant").fill("acme ");
    await tab.click("Show");
    await tab.sees("Spaces around your input were removed");
    await tab.sees("Active now");
  });

  it("can be part of a user id or a tenant, and Revoke all ends the user that is shown", async () => {
    const backend = await startConsoleAuthority();
    const shop = backend.service("shop");
    const spaced = backend.service("shop", { tenantId: "acme " });
    const plain = await shop.create({ subject: "bob", device: { name: "Plain" } });
    const other = await shop.create({ subject: "bob ", device: { name: "Spaced user" } });
    await spaced.create({ subject: "bob", device: { name: "Spaced tenant" } });
    const tab = await openConsole(backend.authority);
    const withSpaces = tab.page.getByRole("link", { name: "search with the spaces" });

    await tab.search("bob", "acme ");
    await withSpaces.click();
    await tab.sees("Spaced tenant");
    await tab.search("bob ");
    await tab.sees("Plain");
    await withSpaces.click();
    await tab.sees("Spaced user");
    await tab.click("Search");
    await tab.click("Revoke all");
    await tab.sees("bob␣ in acme");
    await tab.click("Revoke all sessions");
    await tab.sees("All sessions revoked");

    expect(await withSpaces.count()).toBe(0);
    expect((await shop.get(other.session.sessionId)).state).toBe("revoked");
    expect((await shop.get(plain.session.sessionId)).state).toBe("active");
  });
});
