import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

import type { Browser, Page } from "playwright-core";
import { expect, onTestFinished } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";

const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

/** Phones, both sides of each breakpoint, and the range in which tables are tightest. */
const WIDTHS = [320, 390, 600, 831, 832, 900, 1000, 1119, 1120, 1200, 1300, 1920];

/** The console in a new browser profile. Any script error or CSP violation fails the test. */
export class ConsoleTab {
  readonly page: Page;
  /** The URL of every request. */
  readonly urls: string[] = [];
  readonly #bodies: Promise<string>[] = [];

  private constructor(page: Page) {
    this.page = page;
    const errors: string[] = [];
    page.on("request", (request) => this.urls.push(request.url()));
    page.on("response", (response) => this.#bodies.push(response.text().catch(() => "")));
    page.on("pageerror", (error) => errors.push(error.message));
    page.on("console", (message) => {
      const isStatus = message.text().startsWith("Failed to load resource");
      if (message.type() === "error" && !isStatus) errors.push(message.text());
    });
    onTestFinished(async () => {
      await page.context().close();
      expect(errors).toEqual([]);
    });
  }

  static async open(browser: Browser, link: string): Promise<ConsoleTab> {
    const context = await browser.newContext({ viewport: { width: 1280, height: 800 } });
    context.setDefaultTimeout(60_000);
    const tab = new ConsoleTab(await context.newPage());
    await tab.page.goto(link);
    return tab;
  }

  /** Returns the bodies of all responses so far. */
  async received(): Promise<string> {
    return (await Promise.all(this.#bodies)).join("\n");
  }

  async go(view: string): Promise<void> {
    await this.page.getByRole("navigation").getByRole("link", { name: view }).click();
    await this.page.getByRole("heading", { name: view, level: 1 }).waitFor();
  }

  async search(text: string, tenant = "acme"): Promise<void> {
    await this.page.getByLabel("Tenant").fill(tenant);
    await this.page.getByLabel("User, session id or IP address").fill(text);
    await this.click("Search");
  }

  async click(name: string): Promise<void> {
    await this.page.getByRole("button", { name, exact: true }).first().click();
  }

  /** Waits until the view shows a text. */
  async sees(text: string | RegExp): Promise<void> {
    await this.page.getByRole("main").getByText(text).first().waitFor();
  }

  /** Waits for a table, and returns the text of each row. */
  async rows(table: string): Promise<string[]> {
    const rows = this.page.getByRole("table", { name: table }).locator("tbody tr");
    await rows.first().waitFor();
    return (await rows.allInnerTexts()).map((row) => row.replace(/\s+/g, " "));
  }

  /** Waits until the header names the console's caller. */
  async actsAs(caller: string): Promise<void> {
    await this.page.getByRole("banner").getByText(`Acting as ${caller}`).waitFor();
  }

  /** Returns the text of the focused element. */
  async focused(): Promise<string> {
    return await this.page.evaluate("document.activeElement.textContent");
  }

  /** Moves the page's clock until the view shows a text. Needs `page.clock.install()`. */
  async seesAfterRefresh(text: string): Promise<void> {
    const found = this.page.getByRole("main").getByText(text);
    await eventually(
      async () => {
        await this.page.clock.fastForward(15_000);
        return (await found.count()) > 0;
      },
      { intervalMs: 300 },
    );
  }

  /** True if an element is on the screen from top to bottom, and nothing covers it. */
  async isInView(selector: string): Promise<boolean> {
    return await this.page.evaluate(`(() => {
      const element = document.querySelector(${JSON.stringify(selector)});
      const { left, width, top, bottom } = element.getBoundingClientRect();
      return [top + 1, bottom - 1].every((y) =>
        element.contains(document.elementFromPoint(left + width / 2, y)));
    })()`);
  }

  /** Presses Tab until the element with this text has the focus, and then Enter. */
  async tabAndEnter(text: string): Promise<void> {
    for (let presses = 0; presses < 60 && (await this.focused()) !== text; presses += 1) {
      await this.page.keyboard.press("Tab");
    }
    expect(await this.focused()).toBe(text);
    await this.page.keyboard.press("Enter");
  }

  /**
   * Returns the values that are missing, clipped or broken across lines at any width, and any
   * sideways scrolling. On a phone, an IPv6 address may break after a single colon.
   */
  async brokenValues(values: readonly string[]): Promise<string[]> {
    const found: string[] = [];
    for (const width of WIDTHS) {
      await this.page.setViewportSize({ width, height: 800 });
      const defects = await this.page.evaluate<string[]>(`(async () => {
        await new Promise(requestAnimationFrame);
        const found = document.documentElement.scrollWidth > innerWidth ? ["scrolls sideways"] : [];
        const characters = [];
        const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
        while (walker.nextNode()) {
          const node = walker.currentNode;
          for (let offset = 0; offset < node.length; offset += 1) characters.push([node, offset]);
        }
        const text = document.body.textContent;
        const range = new Range();
        for (const value of ${JSON.stringify(values)}) {
          if (!text.includes(value)) found.push("lacks " + value);
          const mayBreak = innerWidth < 600 && value.split(":").length > 2;
          for (let at = text.indexOf(value); at >= 0; at = text.indexOf(value, at + 1)) {
            let previous;
            for (let index = 0; index < value.length; index += 1) {
              const [node, offset] = characters[at + index];
              range.setStart(node, offset);
              range.setEnd(node, offset + 1);
              const box = [...range.getClientRects()].at(-1);
              const frame = node.parentElement.closest("td, dd, .where, .side, main");
              const before = value.slice(0, index);
              if (box.right > frame.getBoundingClientRect().right + 1) found.push("clips " + value);
              if (box.top > previous?.top + 5 && !(mayBreak && /[^:]:$/.test(before)))
                found.push("breaks " + value + " after " + before);
              previous = box;
            }
          }
        }
        return [...new Set(found)];
      })()`);
      found.push(...defects.map((defect) => `${width}: ${defect}`));
    }
    return found;
  }

  /** Returns axe-core's findings and any sideways scrolling, narrow and dark, then wide and light. */
  async defects(): Promise<string[]> {
    const found: string[] = [];
    if (await this.page.evaluate<boolean>("typeof axe === 'undefined'"))
      await this.page.evaluate(AXE);
    for (const [width, colorScheme] of [
      [390, "dark"],
      [1280, "light"],
    ] as const) {
      await this.page.setViewportSize({ width, height: 800 });
      await this.page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
      const defects = await this.page.evaluate<string[]>(`(async () => {
        await new Promise(requestAnimationFrame);
        await Promise.allSettled(document.getAnimations().map(({ finished }) => finished));
        const { violations } = await axe.run({ preload: false, resultTypes: ["violations"] });
        const wide = document.documentElement.scrollWidth > innerWidth ? ["scrolls sideways"] : [];
        return [...wide, ...violations.map(({ id, nodes }) => id + " " + nodes[0].html)];
      })()`);
      found.push(...defects.map((defect) => `${width}: ${defect}`));
    }
    return found;
  }
}
