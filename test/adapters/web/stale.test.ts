import { coatcheck, type GateOptions, type RequestSession } from "@coatcheck/client/http";
import { describe, expect, it } from "vitest";

import type { Framework } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { prepareOutage } from "./outage.ts";
import { Browser, FRAMEWORKS, startApplication } from "./site.ts";

const UNAVAILABLE = "503 unavailable";
const secrets = ["a secret of at least thirty-two bytes"];

/** Logs a user in, and starts an outage. */
async function start(framework: Framework, options: GateOptions<unknown> = {}) {
  const outage = await prepareOutage();
  const { sessions, clock } = outage;
  const given = { clock, maxStaleOnErrorMs: 300_000, ...options };
  const browser = new Browser([await startApplication(framework, sessions, given)]);
  await browser.logIn({ aal: 2, idleTimeoutMs: 600_000 });
  await outage.begin(browser.token);
  return { ...outage, browser };
}

describe.for(FRAMEWORKS)("a stale session on %s (S-22)", ([, framework]) => {
  it("passes a plain rule, but no rule with authentication requirements", async () => {
    const { browser, clock, end } = await start(framework);
    const kinds: string[] = [];
    function handler({ validation }: RequestSession): void {
      kinds.push(validation.kind);
    }

    expect(await browser.get("user", { handler })).toMatchObject({ is: "200 ada", cookies: [] });
    expect((await browser.get("strong")).is).toBe(UNAVAILABLE);
    end();
    await clock.advance(1_000);
    expect((await browser.get("strong", { handler })).is).toBe("200 ada");
    expect(kinds).toEqual(["stale", "valid"]);
  });
});

describe("a stale session (S-22)", () => {
  it("is refused without the option, and for a request for which its function returns 0", async () => {
    const { browser, sessions, clock } = await start(onNode, {
      maxStaleOnErrorMs: (request) => ((request as Request).method === "GET" ? 60_000 : 0),
    });
    const strict = new Browser([await startApplication(onNode, sessions, { clock })]);
    const headers = { authorization: `Bearer ${browser.token}` };

    expect((await strict.get("open", { headers })).is).toBe(UNAVAILABLE);
    expect((await browser.get("open", { headers })).is).toBe("200 ada");
    expect((await browser.get("open", { headers, method: "POST" })).is).toBe(UNAVAILABLE);
  });

  it("lasts for at most five minutes", async () => {
    const { browser, sessions, clock } = await start(onNode);

    await clock.advance(296_000);
    expect((await browser.get("user")).is).toBe("200 ada");
    await clock.advance(1);
    expect(await browser.get("user")).toMatchObject({ is: UNAVAILABLE, cookies: [] });
    expect(() => coatcheck(sessions, { maxStaleOnErrorMs: 300_001 })).toThrow(
      "Invalid maxStaleOnErrorMs: expected a number from 0 to 300000 ms; received 300001",
    );
  });

  it("needs a CSRF token, and gets no CSRF cookie", async () => {
    const { browser } = await start(onNode, { csrf: { secrets } });
    const cookie = `__Host-session=${browser.token}`;
    const token = { "x-csrf-token": browser.cookie("__Host-session-csrf") };

    expect(await browser.get("user", { method: "POST", headers: { cookie } })).toMatchObject({
      is: "403 csrf-token",
      cookies: [],
    });
    expect((await browser.get("user", { method: "POST", headers: token })).is).toBe("200 ada");
  });

  it("cannot be changed or ended, even if the outage ends during the request", async () => {
    const { browser, begin, end, sessions } = await start(onNode);
    const changes: ((coatcheck: RequestSession) => Promise<unknown>)[] = [
      (c) => c.update({ set: { cart: "hat" } }),
      (c) => c.rotate({ trigger: "privilege-change" }),
      (c) => c.login({ subject: "bob" }),
      (c) => c.logout(),
    ];

    for (const change of changes) {
      const response = await browser.post((c) => {
        end();
        return change(c);
      });
      expect(response).toMatchObject({ is: UNAVAILABLE, cookies: [] });
      await begin(browser.token);
    }
    end();
    expect(await sessions.validate(browser.token)).toMatchObject({ kind: "valid" });
  });

  it("can be read and followed, but fails a rule with allowStale: false", async () => {
    const { browser, clock } = await start(onNode);

    expect((await browser.post((c) => c.ensureAnySession())).is).toBe("200 ada");
    expect((await browser.post((c) => c.require({ allowStale: false }))).is).toBe(UNAVAILABLE);
    const aborted: boolean[] = [];
    await browser.post(async (c) => {
      const { signal } = c.follow();
      aborted.push(signal.aborted);
      await clock.advance(60_000);
      aborted.push(signal.aborted);
    });
    expect(aborted).toEqual([false, true]);
  });

  it("waits for the authority once per request, and yields to a known revocation", async () => {
    const { browser, sessions, end } = await start(onNode);
    const { token } = browser;
    const before = sessions.status().counters.misses;

    expect((await browser.post((c) => c.require())).is).toBe("200 ada");
    expect(sessions.status().counters.misses - before).toBe(1);
    const revoked = await browser.post(async (c) => {
      end();
      await sessions.revoke({ token }, { reason: "user-logout" });
      await c.require();
    });
    expect(revoked.is).toBe("401 revoked");
  });
});
