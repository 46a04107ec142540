import { setTimeout as sleep } from "node:timers/promises";

import { systemClock } from "#server/base/clock.ts";
import { RevocationReason } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import {
  KEYS,
  startConsole,
  startConsoleAuthority,
  SUPPORT_URI,
} from "../../api/console/deployment.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { startOnRedis, suiteBrowser } from "./console-setup.ts";

const PHONE = {
  ipAddress: "203.0.113.7",
  userAgent: "Mozilla/5.0 (Android 15; Mobile; rv:140.0) Gecko/140.0 Firefox/140.0",
};
const VIEWS = [
  "Users",
  "Revocations",
  "Services",
  "Session counts",
  "Audit trail",
  "Incident mode",
];

const { openLink, openConsole } = suiteBrowser();

describe("the console", () => {
  it("revokes with a click in every SDK, as the caller of its certificate, and gets no secret", async () => {
    const ca = deployment.certificateAuthority();
    const own = ca.issue({ names: `URI:${SUPPORT_URI}` });
    const tls = { ...ca.issue({ names: "IP:127.0.0.1" }), clientCaPath: ca.path };
    const backend = await startConsoleAuthority({ tls, ...PRODUCTION_TIMING.authority });
    const { cert: certificateChain, key: privateKey } = ca.issue({ names: "DNS:shop.example" });
    const credentials = { rootCertificates: ca.cert, certificateChain, privateKey };
    const shop = backend.service("shop", { credentials });
    const services = [shop, ...["cart", "pay"].map((to) => backend.service(to, { credentials }))];
    const phone = await shop.create({
      ...{ subject: "ada", device: PHONE },
      attributes: { cart: "attribute-value" },
      privateAttributes: { refresh: "private-value" },
    });
    const laptop = await shop.create({ subject: "ada", device: { name: phone.token.reveal() } });
    for (const service of services) {
      await eventually(async () => {
        await service.validate(phone.token);
        return service.peek(phone.token)?.kind === "valid";
      });
    }
    const files = ["--ca", ca.path, "--cert", own.certPath, "--key", own.keyPath];
    const { link, secret } = await startConsole(
      ["--target", backend.authority.address, ...files],
      {},
    );
    const tab = await openLink(link);

    await tab.search("ada");
    await tab.sees("Firefox 140 on Android (mobile)");
    await tab.sees(PHONE.ipAddress);
    await tab.click("Revoke");
    await tab.page.getByLabel("Reason").selectOption("Security policy");
    await tab.page.getByLabel("Note").fill("Lost phone");
    await tab.click("Revoke session");

    await tab.sees(/takes effect in every service within 3\.1 s/);
    for (const service of services) {
      await eventually(() => service.peek(phone.token)?.kind !== "valid");
      expect(await service.validate(phone.token)).toMatchObject({ kind: "invalid" });
      expect(await service.validate(laptop.token)).toMatchObject({ kind: "valid" });
    }
    await tab.go("Audit trail");
    const entry = tab.page.getByRole("row").filter({ hasText: "RevokeSession" });
    expect(await entry.innerText()).toMatch(/support.*ada.*security policy.*Lost phone/s);
    await tab.go("Revocations");
    await tab.page.getByRole("link", { name: phone.session.sessionId }).click();
    await tab.sees("Session of ada");
    await tab.sees(/^revoked$/);
    const received = await tab.received();
    expect(received).toContain(phone.session.sessionId);
    expect(received).not.toMatch(/cc1_\w|attribute-value|private-value|-----BEGIN/);
    expect(new Set(tab.urls.map((url) => new URL(url).origin))).toEqual(
      new Set([new URL(link).origin]),
    );
    expect([...tab.urls, tab.page.url()].join()).not.toContain(secret);
  });

  it("escapes user-supplied text, and passes axe-core in every view during an incident", async () => {
    const backend = await startConsoleAuthority();
    const subject = `<img src=x onerror=alert(1)>&#${"w".repeat(200)}`;
    const userAgent = "<script>alert(1)</script>";
    const shop = backend.service("<b>shop</b>");
    await shop.ready();
    const device = { userAgent, name: `evil\u202egnp.${"W".repeat(200)}` };
    await shop.create({ subject, device });
    const tab = await openConsole(backend.authority);
    await tab.go("Incident mode");
    await tab.click("Set incident mode");
    await tab.sees("Choose at least one restriction");
    await tab.page.getByLabel("Block new logins").check();
    await tab.click("Set incident mode");
    await tab.click("Turn on");
    await tab.sees("Incident mode is on");
    await expect(shop.create({ subject: "ada" })).rejects.toThrow(/incident/);
    expect(await tab.defects()).toEqual([]);

    await tab.go("Users");
    await tab.search(subject);
    await tab.sees(userAgent);
    await tab.sees("evil\\u{202e}gnp.");
    await tab.page.getByText("Details").click();
    expect(await tab.defects()).toEqual([]);
    await tab.click("Revoke all");
    expect(await tab.defects()).toEqual([]);
    await tab.click("Revoke all sessions");
    await tab.sees("The authority estimates 1 session.");
    for (const [view, text] of [
      ["Revocations", subject],
      ["Services", "<b>shop</b>"],
      ["Session counts", "Revoked today"],
      ["Audit trail", subject],
    ] as const) {
      await tab.go(view);
      await tab.sees(text);
      await tab.sees("Incident mode is on");
      expect(await tab.defects(), view).toEqual([]);
      expect(await tab.page.locator("main :is(script, img, b)").count()).toBe(0);
    }
    expect(await tab.received()).not.toContain(KEYS.support);

    await tab.go("Incident mode");
    await tab.click("End incident mode");
    await tab.click("End now");
    await tab.sees("Incident mode ended");
    await tab.page.getByText("Incident mode is on").waitFor({ state: "detached" });
    expect((await shop.create({ subject: "ada" })).session.state).toBe("active");
  });

  it("works by keyboard alone", async () => {
    const backend = await startConsoleAuthority();
    const shop = backend.service("shop");
    for (let count = 0; count < 20; count += 1) await shop.create({ subject: "ada" });
    const tab = await openConsole(backend.authority);
    const { session } = await shop.create({ subject: "ada", device: PHONE });
    const { keyboard } = tab.page;
    await tab.sees("Recent sessions");

    await tab.tabAndEnter("Skip to content");
    for (const value of ["acme", "ada"]) {
      await keyboard.press("Tab");
      await keyboard.type(value);
    }
    await keyboard.press("Enter");
    await tab.sees("20 active sessions on this page");
    await tab.tabAndEnter("Next");
    await tab.sees("1 active session on this page");
    expect(await tab.focused()).toContain(PHONE.ipAddress);
    await tab.tabAndEnter("Revoke");
    await tab.sees("Revoke this session?");
    await keyboard.press("Escape");
    await tab.page.locator("dialog").waitFor({ state: "detached" });
    expect(await tab.focused()).toBe("Revoke");
    expect((await shop.get(session.sessionId)).state).toBe("active");
    await keyboard.press("Enter");
    await tab.tabAndEnter("Revoke session");
    await tab.sees("Session revoked");

    expect(await tab.focused()).toContain("Session revoked");
    expect((await shop.get(session.sessionId)).state).toBe("revoked");
    await tab.tabAndEnter("Services");
    await tab.sees("Up to date");
    await eventually(() => tab.page.evaluate<boolean>("document.activeElement.matches('h1')"));
  });

  it("reports an unknown outcome after a lost confirmation, and its retry revokes only once", async () => {
    const intercept: Intercept = {};
    const backend = await startConsoleAuthority({ createStore: wrappedStore(intercept) });
    const shop = backend.service("shop");
    await shop.create({ subject: "ada" });
    const network = await deployment.startProxy(backend.authority);
    const tab = await openConsole(network);
    await tab.search("ada");
    await tab.click("Revoke all");

    intercept.after = (method) => {
      if (method === "revokeScope") network.cut();
    };
    await tab.click("Revoke all sessions");
    await tab.sees("Cannot tell whether the change took effect");
    intercept.after = undefined;
    const later = await shop.create({ subject: "ada" });
    await tab.click("Try again");
    await tab.page
      .getByRole("dialog")
      .getByText(/connection/)
      .waitFor();
    await tab.sees("Cannot tell whether the change took effect");
    network.heal();
    // The page keeps its last data in an outage, so only the later session proves a new connection.
    await tab.page.locator(`[id="device-${later.session.sessionId}"]`).waitFor();
    await tab.sees("1 active session");
    await tab.click("Try again");

    await tab.sees("All sessions revoked");
    expect((await shop.get(later.session.sessionId)).state).toBe("active");
  });

  it("shows the loading, empty and disconnected states of each view, and recovers", async () => {
    const { authority } = await startConsoleAuthority();
    const network = await deployment.startProxy(authority);
    const tab = await openConsole(network);
    await tab.page.getByText("Connected", { exact: true }).waitFor();
    network.stall("both");
    await tab.search("ada");
    await tab.sees("Loading…");
    network.heal();
    await tab.sees("No active sessions");

    network.cut();
    for (const view of VIEWS) {
      if (view !== "Users") await tab.go(view);
      await tab.sees("Retrying automatically");
    }
    expect(await tab.defects()).toEqual([]);
    network.heal();

    await tab.page.getByText("Retrying automatically").waitFor({ state: "detached" });
    for (const [view, text] of [
      ["Revocations", "No revocations yet"],
      ["Session counts", "No sessions in this period"],
      ["Audit trail", "No matching entries"],
    ] as const) {
      await tab.go(view);
      await tab.sees(text);
    }
  });

  it("names the missing role, serves a caller's own tenant, and recovers after a grant", async () => {
    const backend = await startConsoleAuthority();
    backend.grant({ roles: ["auditor"], tenants: ["acme"] });
    await backend.service("shop").create({ subject: "ada" });
    const tab = await openConsole(backend.authority);

    await tab.search("ada", "globex");
    await tab.sees("needs the role auditor, revoker, issuer or admin, with access to this tenant");
    expect(await tab.defects()).toEqual([]);
    await tab.search("ada");
    await tab.click("Revoke");
    await tab.click("Revoke session");
    await tab.sees("Nothing was changed");
    await tab.sees("needs the role revoker or admin");
    await tab.click("Cancel");
    for (const [view, text] of [
      ["Session counts", "Active now"],
      ["Audit trail", "CreateSession"],
      ["Services", "needs the role auditor or admin, with access to all tenants"],
      ["Incident mode", "needs the role auditor or admin, with access to all tenants"],
      ["Revocations", "needs the role validator or admin"],
    ] as const) {
      await tab.go(view);
      await tab.sees(text);
      expect(await tab.page.getByText(/This method needs|must name a tenant/).count()).toBe(0);
    }
    await tab.page.getByText("cannot see whether incident mode is on").waitFor();

    backend.grant({ roles: ["admin"], tenants: ["acme"] });
    await tab.sees(/^Live$/);
    await tab.sees("Revocations may be missing here");
  });

  it("lists each instance's services with their lag, fails over, and shows a gap", async () => {
    // Their stores differ, so the second cannot continue the first one's log.
    const [spare, first] = [await startConsoleAuthority(), await startConsoleAuthority()];
    const network = await deployment.startProxy(first.authority);
    const tab = await openConsole({
      address: `ipv4:${spare.authority.address},${network.address}`,
    });
    const shop = first.service("shop");
    await shop.ready();
    const api = deployment.api(spare.authority, { serviceKey: KEYS.shop });
    const { heads, deploymentId } = await api.sync({ clientName: "laggard", instanceId: "1" });
    await api.revoke({ target: { $case: "token", value: (await api.create()).token } });

    await tab.go("Services");
    const sparePanel = tab.page.getByRole("region", {
      name: `Instance ${spare.authority.address}`,
    });
    const firstPanel = tab.page.getByRole("region", { name: `Instance ${network.address}` });
    await firstPanel.getByText("shop", { exact: true }).first().waitFor();
    await api.sync({ clientName: "laggard", instanceId: "1", position: heads, deploymentId });
    await sparePanel.getByText("1 event behind").waitFor();
    await sparePanel.getByText("Its stream is on another instance, or closed").waitFor();
    network.cut();

    await firstPanel.getByText("Disconnected").waitFor();
    await tab.go("Revocations");
    await tab.sees("Revocations may be missing here");
    await tab.page.getByRole("banner").getByText(spare.authority.address).waitFor();
    expect(await tab.page.getByText("Gap", { exact: true }).count()).toBe(1);
  });

  it("needs an unused link, works through a tunnel after a reload, and notices a restart", async () => {
    const { authority } = await startConsoleAuthority();
    const args = ["--target", authority.address, "--tenant", "acme"];
    const running = await startConsole(args);
    const tunnel = await deployment.startProxy(running);
    const origin = `http://localhost:${tunnel.port}`;
    const tab = await openLink(`${origin}/#secret=${running.secret}`);
    await tab.search("ada");
    await tab.page.reload();
    await tab.sees("No active sessions");
    await tab.page.goBack();
    expect(tab.page.url()).toBe(`${origin}/`);
    expect(await tab.page.context().cookies()).toEqual([]);
    await tab.search(`cc1_${"a".repeat(73)}`);
    await tab.sees("That is a session token");
    expect(tab.page.url()).toBe(`${origin}/`);

    const other = await openLink(running.link);
    await other.sees("This browser needs a launch link");
    expect(await other.defects()).toEqual([]);

    const second = await tab.page.context().newPage();
    await second.goto(origin);
    await second.getByText("Recent sessions").waitFor();
    expect(await running.child.kill("SIGTERM")).toEqual({ code: 0, signal: null });
    await tab.page.getByRole("banner").getByText("Disconnected").waitFor();
    const { secret } = await startConsole([...args, "--port", String(running.port)]);
    await tab.sees("This browser needs a launch link");
    await second.getByText("This browser needs a launch link").waitFor();
    // With its timers stopped, the second tab cannot find the new key by polling.
    await second.evaluate("for (let id = setTimeout(() => {}); id > 0; id -= 1) clearTimeout(id)");
    await tab.page.goto(`${origin}/#secret=${secret}`);
    await tab.sees("Recent sessions");
    await second.getByText("Recent sessions").waitFor();
  });
});

describe("what the console reports", () => {
  it("shows in every view that the authority has lost Redis, and recovers", async () => {
    const backend = await startOnRedis();
    const shop = backend.service("shop");
    const tab = await openConsole(backend.authority);
    const status = tab.page.getByRole("banner").getByRole("status");
    await tab.go("Revocations");
    await tab.sees(/^Live$/);
    const { token, session } = await shop.create({ subject: "ada" });
    await shop.revoke({ token });
    await tab.sees(session.sessionId);

    await backend.redis.kill();

    await status.getByText("Authority unavailable").waitFor();
    await tab.sees("The data below may be outdated");
    expect(await tab.page.getByText(/^(Live|Connected)$/).count()).toBe(0);
    for (const view of VIEWS) {
      await tab.go(view);
      if (view === "Users") await tab.search("ada");
      await tab.sees("Authority unavailable");
      expect(await tab.page.getByText(/^(Live|Connected|Disconnected)$/).count(), view).toBe(0);
    }
    await backend.redis.start();
    await status.getByText("Connected", { exact: true }).waitFor();
    await tab.go("Revocations");
    await tab.sees(/^Live$/);
  });

  it("reports the end of incident mode, and withdraws a report that another tab outdates", async () => {
    const { authority } = await startConsoleAuthority();
    const [tab, other] = await Promise.all([openConsole(authority), openConsole(authority)]);
    async function turnOn(): Promise<void> {
      await tab.page.getByLabel("Block new logins").check();
      await tab.click("Set incident mode");
      await tab.click("Turn on");
      await tab.sees("Incident mode is on");
      await tab.sees("Incident mode set");
    }
    await tab.go("Incident mode");
    await turnOn();
    await tab.click("End incident mode");
    await tab.sees("End incident mode?");
    expect(await tab.page.getByText("Incident mode set").count()).toBe(0);
    await tab.click("End now");
    await tab.sees(/^Off$/);
    await tab.sees("Incident mode ended");
    await turnOn();

    await other.go("Incident mode");
    await other.click("End incident mode");
    await other.click("End now");

    await other.sees(/^Off$/);
    await other.sees("Incident mode ended");
    await tab.sees(/^Off$/);
    expect(await tab.page.getByText("Incident mode set").count()).toBe(0);
  });

  it("shortens long text in titles and dialogs, and explains an empty list", async () => {
    const backend = await startConsoleAuthority();
    const subject = "W".repeat(200);
    const device = { userAgent: "W".repeat(500), name: "W".repeat(128) };
    await backend.service("shop").create({ subject, device });
    const tab = await openConsole(backend.authority);
    await tab.search("bob ");
    await tab.page.getByRole("link", { name: "search with the spaces" }).click();
    await tab.page.getByRole("heading", { name: "bob␣" }).waitFor();
    await tab.sees("begins or ends with a space");
    await tab.search("bob");
    await tab.sees("including their case");

    await tab.search(subject);
    await tab.sees("1 active session");
    expect(await tab.page.getByRole("main").innerText()).not.toMatch(/W{61}/);
    await tab.page.getByText("Details").click();
    const details = await tab.page.getByRole("definition").allInnerTexts();
    expect(details).toEqual(expect.arrayContaining([subject, device.userAgent, device.name]));
    await tab.click("Revoke");
    expect(await tab.page.getByRole("dialog").innerText()).not.toMatch(/W{61}/);
    for (const viewport of [
      { width: 390, height: 600 },
      { width: 1280, height: 800 },
    ]) {
      await tab.page.setViewportSize(viewport);
      const box = await tab.page.getByRole("button", { name: "Revoke session" }).boundingBox();
      expect(box && box.y + box.height).toBeLessThan(viewport.height);
    }
    await tab.click("Cancel");
    await tab.click("Revoke all");
    await tab.click("Revoke all sessions");
    await tab.sees("All sessions have ended");
  });

  it("keeps session ids and addresses on one line at every width, and wraps other text", async () => {
    const backend = await startConsoleAuthority();
    const shop = backend.service("shop");
    const ipv4 = "203.200.113.200";
    const ipv6 = "2001:0db8:85a3:4000:8000:8a2e:0370:7334";
    const mapped = `0000:0000:0000:0000:0000:ffff:${ipv4}`;
    const addresses = [ipv4, ipv6, mapped];
    const ids: string[] = [];
    for (const ipAddress of [...addresses, "W".repeat(45)]) {
      const device = { ...PHONE, ipAddress, name: "W".repeat(128) };
      ids.push((await shop.create({ subject: "ada", device })).session.sessionId);
    }
    await shop.create({ subject: "customer-6839" });
    const named = backend.authority.address.replace("127.0.0.1", "localhost");
    const tab = await openConsole({ address: named });
    async function check(view: string, values: readonly string[]): Promise<void> {
      expect.soft(await tab.brokenValues([named, ...values]), view).toEqual([]);
    }

    await tab.rows("Recent sessions");
    await check("recent sessions", [...ids, ...addresses, "customer-6839"]);
    await tab.search(ipv6);
    await tab.rows("Sessions from this address");
    await check("search by address", [ipv6]);
    await tab.go("Revocations");
    await tab.sees(/^Live$/);
    await tab.go("Users");
    await tab.search("ada");
    await tab.sees("4 active sessions");
    for (const summary of await tab.page.getByText("Details").all()) await summary.click();
    await check("devices", [...ids, ...addresses]);
    const device = tab.page.getByRole("listitem").filter({ hasText: mapped });
    await device.getByRole("button", { name: "Revoke" }).click();
    await tab.page.getByLabel("Note").fill(`Seen at ip:${ipv4} and ${ipv6}`);
    await check("dialog", [mapped]);
    await tab.click("Revoke session");
    await tab.sees("Session revoked");
    for (const id of ids) await shop.revoke({ sessionId: id });
    await tab.click("Search");
    await eventually(async () => (await tab.rows("Ended sessions")).length === ids.length);
    await check("ended sessions", [...ids, ...addresses]);
    await tab.go("Revocations");
    await eventually(async () => (await tab.rows("Revocations")).length >= ids.length);
    await check("revocations", ids);
    await tab.go("Audit trail");
    await tab.rows("Audit trail");
    await check("audit trail", [...ids, ipv4, ipv6]);
    await tab.go("Services");
    await tab.sees(`Instance ${named}`);
    await check("services", []);
    await tab.go("Session counts");
    await tab.rows("Daily statistics");
    await check("session counts", []);
  });

  it.each([
    ["memory", startConsoleAuthority],
    ["Redis", startOnRedis],
  ])(
    "shows an eviction as a revocation, apart from its login, on the %s store",
    async (_store, start) => {
      const backend = await start();
      const shop = backend.service("shop");
      await shop.create({ subject: "ada", policy: "single" });
      const visitor = await shop.create({ policy: "single" });
      await shop.rotate(visitor.token, { trigger: "login", bindSubject: "ada", policy: "single" });
      const tab = await openConsole(backend.authority);

      await tab.go("Audit trail");
      await tab.sees("via RotateSession");

      const rows = tab.page.getByRole("row").filter({ hasText: "via RotateSession" });
      expect(await rows.filter({ hasText: "Login or token rotation" }).count()).toBe(1);
      expect(
        await rows.filter({ hasText: /Session revoked.*evicted by the session limit/ }).count(),
      ).toBe(1);
    },
  );

  it("drops a paused revocation from the page within an hour", async () => {
    const backend = await startConsoleAuthority();
    const tab = await openConsole(backend.authority);
    await tab.go("Revocations");
    await tab.sees(/^Live$/);
    const shop = backend.service("shop");
    const { token, session } = await shop.create({ subject: "ada" });
    await shop.revoke({ token });
    await tab.sees(session.sessionId);
    await tab.click("Pause");

    await tab.page.clock.setSystemTime(Date.now() + 3_600_000);

    await tab.sees("No recent revocations");
    expect(await tab.page.content()).not.toContain(session.sessionId);
  });
});

describe.each([
  ["memory", startConsoleAuthority],
  ["Redis", startOnRedis],
])("a support case on the %s store", (_store, start) => {
  it("starts with the newest logins, without visitors, updates or rotations", async () => {
    const backend = await start();
    const shop = backend.service("shop");
    const old = await shop.create({ subject: "old" });
    for (let index = 0; index < 22; index += 1) {
      await shop.create({ subject: `user-${index}` });
      await sleep(2);
    }
    const visitor = await shop.create({ device: PHONE });
    await shop.rotate(visitor.token, { trigger: "login", bindSubject: "<b>ada</b>" });
    await shop.create({});
    await shop.update(old.session.sessionId, { set: { a: "attribute-value" } });
    await shop.rotate(old.token, { trigger: "periodic" });

    const tab = await openConsole(backend.authority);

    const rows = await tab.rows("Recent sessions");
    expect(rows[0]).toMatch(/<b>ada<\/b> acme Firefox 140.* 203\.0\.113\.7 \w{24} active/);
    expect(rows.slice(1).map((row) => /user-\d+/.exec(row)?.[0])).toEqual(
      Array.from({ length: 19 }, (_, index) => `user-${21 - index}`),
    );
    await tab.actsAs("support");
    expect(await tab.defects()).toEqual([]);
  });

  it("finds an address in either form, a session id, and a user whose id looks like one", async () => {
    const backend = await start();
    const shop = backend.service("shop");
    const { session } = await shop.create({ subject: "ada", device: PHONE });
    for (const [subject, ipAddress] of [
      ["bob", "::ffff:203.0.113.7"],
      ["eve", "203.0.113.77"],
      ["0a1b2c3d4e5f60718293a4b5", "2001:db8::7"],
    ] as const) {
      await shop.create({ subject, device: { ipAddress } });
    }
    const tab = await openConsole(backend.authority);

    await tab.search(" 203.0.113.7", "");
    const found = await tab.rows("Sessions from this address");
    expect(found.map((row) => /(\w+) acme/.exec(row)?.[1]).sort()).toEqual(["ada", "bob"]);
    expect(await tab.defects()).toEqual([]);
    await tab.search("203.0.113.7", "globex");
    await tab.sees("No session has this address");
    await tab.search("2001:db8::7");
    await tab.sees("0a1b2c3d4e5f60718293a4b5");
    await tab.search(session.sessionId, "");
    await tab.sees("Session of ada");
    await tab.search("0a1b2c3d4e5f60718293a4b5");
    await tab.sees("No such session");
    await tab.page.getByRole("link", { name: "Search for a user with this id" }).click();
    await tab.sees("1 active session");
    await tab.search("ada", "");
    await tab.sees("Enter the user's tenant");
  });

  it("finds a range, offers no Revoke all for an address, and finds a user with a slash", async () => {
    const backend = await start();
    const shop = backend.service("shop");
    await shop.create({ subject: "ada", device: { ipAddress: "::ffff:cb00:7107" } });
    await shop.create({ subject: "sales/42", device: { ipAddress: "fe80::1" } });
    await shop.create({ subject: "10.0.0.0/8" });
    const tab = await openConsole(backend.authority);
    const revokeAll = tab.page.getByRole("button", { name: "Revoke all" });
    const asUser = tab.page.getByRole("link", { name: "Search for a user with this id" });

    for (const [text, subject] of [
      ["203.0.113.0/24", "ada"],
      ["FE80::/10", "sales/42"],
      ["0:0:0:0:0:ffff:203.0.113.7", "ada"],
      ["[fe80::1%eth0]:443", "sales/42"],
      ["203.0.113.7:51234", "ada"],
    ] as const) {
      await tab.search(text);
      await tab.sees(`Sessions from ${text}`);
      expect(await tab.rows("Sessions from this address")).toEqual([
        expect.stringContaining(subject),
      ]);
    }
    for (const text of ["203.0.113.0/33", "203.0.113/24", "203.0.113.*", "203.0.113.1-9"]) {
      await tab.search(text);
      await tab.sees(`Sessions from ${text}`);
      await tab.sees("such as 203.0.113.0/24");
      expect(await revokeAll.count()).toBe(0);
    }
    await asUser.click();
    await tab.sees("No active sessions");
    expect(await revokeAll.count()).toBe(0);

    await tab.search("10.0.0.0/8");
    await tab.sees("No session has this address");
    await asUser.click();
    await revokeAll.waitFor();
    await tab.search("sales/42");
    await tab.sees("fe80::1");
    await revokeAll.waitFor();
  });

  it("shows each ended session once, with its device, reason and caller", async () => {
    const backend = await start();
    const shop = backend.service("shop");
    const secrets = {
      attributes: { a: "attribute-value" },
      privateAttributes: { b: "private-value" },
    };
    await shop.create({ subject: "ada", device: PHONE, policy: "single" });
    await shop.create({ subject: "ada", device: { name: "<b>Laptop</b>" }, policy: "single" });
    await sleep(2);
    await shop.revokeSubject("ada", { reason: "credential-change" });
    await shop.create({ subject: "ada", device: { name: "Tablet" }, ...secrets });
    const tab = await openConsole(backend.authority);

    await tab.search("ada");
    expect(await tab.rows("Ended sessions")).toEqual([
      expect.stringMatching(/credential change by the caller shop Unknown browser <b>Laptop<\/b>/),
      expect.stringMatching(
        /evicted by the session limit by the caller shop Firefox 140.* 203\.0\.113\.7/,
      ),
    ]);
    expect(await tab.defects()).toEqual([]);
    await tab.click("Revoke");
    await tab.page.getByLabel("Note").fill("Ticket 7");
    await tab.click("Revoke session");

    await tab.sees("Ticket 7");
    expect((await tab.rows("Ended sessions"))[0]).toMatch(
      /admin by the caller support Ticket 7 .*Tablet/,
    );
    expect(await tab.received()).not.toMatch(/cc1_\w|attribute-value|private-value/);
  });
});

describe("a support case", () => {
  it("warns that Revoke all matched nothing for a mistyped user or tenant", async () => {
    const backend = await startConsoleAuthority();
    const shop = backend.service("shop");
    const { session } = await shop.create({ subject: "ada" });
    const tab = await openConsole(backend.authority);

    for (const [subject, tenant] of [
      ["Ada", "acme"],
      ["ada", "acne"],
    ] as const) {
      await tab.search(subject, tenant);
      await tab.page.getByRole("heading", { name: subject, exact: true }).waitFor();
      await tab.click("Revoke all");
      await tab.click("Revoke all sessions");
      await tab.page.locator(".notice.warn").getByText("No session matched").waitFor();
      expect(await tab.page.getByText("All sessions revoked").count()).toBe(0);
    }

    expect(await tab.defects()).toEqual([]);
    expect((await shop.get(session.sessionId)).state).toBe("active");
  });

  it("explains logouts from the audit trail after their records are deleted", async () => {
    let aheadMs = 0;
    const clock = { ...systemClock, wallMs: () => systemClock.wallMs() + aheadMs };
    const backend = await startConsoleAuthority({ clock });
    const shop = deployment.api(backend.authority, { serviceKey: KEYS.shop });
    const support = deployment.api(backend.authority, { serviceKey: KEYS.support });
    const ada = { tenantId: "acme", subject: "ada" };
    await shop.create(ada);
    await shop.revokeSubject({ ...ada, reason: RevocationReason.CREDENTIAL_CHANGE });
    aheadMs += 1000;
    await shop.create({ ...ada, clientId: "tv" });
    await support.revokeTenant({ tenantId: "acme", clientId: "tv" });
    await shop.create(ada);
    const tab = await openConsole(backend.authority);
    await tab.search("ada");
    await tab.sees("1 active session");
    aheadMs += 31 * 60_000;
    await tab.sees("idle for too long");
    expect((await tab.rows("Ended sessions"))[0]).toMatch(/idle for too long Unknown browser/);
    aheadMs += 10 * 60_000;

    await eventually(async () => (await support.find(ada)).sessions.length === 0);
    await tab.click("Search");
    await tab.sees("not recorded for this user");
    await tab.page.getByText("Unknown browser").waitFor({ state: "detached" });

    expect(await tab.rows("Ended sessions")).toEqual([
      expect.stringMatching(/idle for too long Unknown, no record/),
      expect.stringMatching(/^after .* not recorded for this user Unknown, no record/),
      expect.stringMatching(/credential change by the caller shop All devices/),
    ]);
    await tab.sees("Older sessions may be missing");
  });

  it("says so if a search stops at its limit", async () => {
    const backend = await startConsoleAuthority({ limits: { createsPerSubjectMax: 1000 } });
    const shop = backend.service("shop");
    await Promise.all(
      Array.from({ length: 300 }, () => shop.create({ subject: "ada", device: PHONE })),
    );
    await shop.revokeSubject("ada");
    // Each batch stays within the caller's limit on calls in flight.
    for (let batch = 0; batch < 210; batch += 1) {
      const change = { remove: ["role"] };
      await Promise.all(Array.from({ length: 10 }, () => shop.updateSubject("bob", change)));
    }
    const tab = await openConsole(backend.authority);

    await tab.sees("Only its newest entries were searched");
    await tab.search(PHONE.ipAddress);
    await tab.sees("The search is not finished");
    await tab.search("ada");
    await tab.sees("This history is incomplete");
    expect(await tab.rows("Ended sessions")).toHaveLength(10);
    await tab.click("Show all 256");
    await tab.sees("Show fewer");
    expect(await tab.rows("Ended sessions")).toHaveLength(256);
  });

  it("works for a caller with few roles or tenants, and keeps the links of earlier releases", async () => {
    const backend = await startConsoleAuthority();
    backend.grant({ roles: ["revoker"], tenants: ["acme"] });
    const { session } = await backend.service("shop").create({ subject: "ada" });
    const tab = await openConsole(backend.authority);
    const { origin } = new URL(tab.page.url());

    await tab.actsAs("support");
    await tab.sees("This list needs the role auditor or admin, with access to all tenants");
    await tab.page.goto(`${origin}/#/users?tenant=acme&subject=ada`);
    await tab.sees("1 active session");
    await tab.sees("This list needs the role auditor or admin, with access to this tenant");
    expect(await tab.page.getByRole("alert").count()).toBe(0);
    await tab.page.goto(`${origin}/#/users?tenant=acme&session=${session.sessionId}`);
    await tab.sees("Session of ada");

    backend.grant({ roles: ["auditor"], tenants: ["acme"] });
    await tab.page.goto(origin);
    await tab.actsAs("unknown until you search a tenant");
    await tab.search("");
    await tab.actsAs("support");
    expect(await tab.rows("Recent sessions")).toHaveLength(1);
  });
});
