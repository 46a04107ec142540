import { expect, it } from "vitest";

import { repetitions } from "../../kit/random/scale.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";
import { onNode } from "./frameworks/http.ts";
import { Browser, connect, FRAMEWORKS, openSite, startApplication } from "./site.ts";

const REQUESTS = repetitions(10_000, 4_000);
const TABS = 8;
const everyMs = 3_600_000;

it(`loses no session in ${REQUESTS} requests of 8 tabs, which rotate it at one instance of each framework`, async () => {
  const { authority } = await openSite(onNode);
  const clock = new ShiftedClock();
  const options = { clock, rotation: { everyMs, when: () => true } };
  const browser = new Browser(
    await Promise.all(
      FRAMEWORKS.map(([, framework]) =>
        startApplication(framework, connect(authority.address), options),
      ),
    ),
  );
  await browser.logIn();
  const responses: Record<string, number> = {};
  const tokens = new Set<string>();
  const presented = Array.from({ length: TABS }, () => "");
  let [sent, agedAt, handedOut] = [0, 0, 0];

  async function browse(tab: number): Promise<void> {
    while (sent++ < REQUESTS) {
      presented[tab] = browser.token;
      tokens.add(browser.token);
      // Start the next period only once all tabs have the newest token, so no request spans one.
      if (sent >= agedAt + 25 && new Set(presented).size === 1) {
        clock.shiftMs += everyMs;
        agedAt = sent;
      }
      const { is, cookies } = await browser.get("user");
      responses[is] = (responses[is] ?? 0) + 1;
      handedOut += cookies.length;
    }
  }
  await Promise.all([...presented.keys()].map(browse));

  expect(responses).toEqual({ "200 ada": REQUESTS });
  expect(tokens.size).toBeGreaterThan(50);
  expect(handedOut, "the tabs did rotate at once").toBeGreaterThan(2 * tokens.size);
}, 600_000);
