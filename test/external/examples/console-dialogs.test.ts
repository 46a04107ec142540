import { describe, expect, it } from "vitest";

import { startConsoleAuthority } from "../../api/console/deployment.ts";
import { suiteBrowser } from "./console-setup.ts";

const { openConsole } = suiteBrowser();

const SMALL = { width: 640, height: 360 };

describe("at 640 × 360", () => {
  it.each([
    ["Revoke", "Revoke session"],
    ["Revoke all", "Revoke all sessions"],
  ])("the dialog of %s shows the focused field and the error", async (opener, action) => {
    const backend = await startConsoleAuthority();
    backend.grant({ roles: ["auditor"], tenants: "*" });
    await backend.service("shop").create({ subject: "ada" });
    const tab = await openConsole(backend.authority);
    await tab.page.setViewportSize(SMALL);
    await tab.search("ada");

    await tab.click(opener);
    await tab.sees(action);
    expect(await tab.isInView("dialog h2")).toBe(true);
    await tab.page.getByLabel("Reason").focus();
    expect(await tab.isInView("label:has(select:focus)")).toBe(true);
    expect(await tab.isInView("dialog dd")).toBe(true);
    await tab.page.keyboard.press("Tab");
    expect(await tab.isInView("label:has(input:focus)")).toBe(true);
    await tab.page.keyboard.press("Enter");
    await tab.sees("Nothing was changed");

    expect(await tab.isInView("dialog .notice")).toBe(true);
    expect(await tab.isInView(":focus")).toBe(true);
  });

  it("incident mode shows the errors of its form and its dialog", async () => {
    const backend = await startConsoleAuthority();
    backend.grant({ roles: ["auditor"], tenants: "*" });
    const tab = await openConsole(backend.authority);
    await tab.page.setViewportSize(SMALL);
    await tab.go("Incident mode");

    const submit = tab.page.getByRole("button", { name: "Set incident mode" });
    await submit.evaluate((button: { scrollIntoView(alignToTop: boolean): void }) => {
      button.scrollIntoView(false);
    });
    await submit.press("Enter");
    await tab.sees("Choose at least one restriction");
    expect(await tab.isInView("form .notice")).toBe(true);
    await tab.page.getByLabel("Block new logins").check();
    await submit.click();
    await tab.click("Turn on");
    await tab.sees("Nothing was changed");

    expect(await tab.isInView("dialog .notice")).toBe(true);
    expect(await tab.isInView(":focus")).toBe(true);
  });
});
