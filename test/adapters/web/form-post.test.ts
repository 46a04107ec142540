import { describe, expect, it, onTestFinished } from "vitest";

import { CALLBACK_SERVERS } from "./frameworks/callbacks.ts";
import { serve } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { openSite } from "./site.ts";

describe.for(Object.entries(CALLBACK_SERVERS))("the form_post relay in %s", ([, start]) => {
  it("relays only cross-origin forms of a bounded size, and only once", async () => {
    const { sessions } = await openSite(onNode);
    const { port, close } = await serve(await start(sessions, () => Promise.resolve("handled")));
    onTestFinished(close);
    async function post(body: string, site = "cross-site"): Promise<Response> {
      const headers = {
        "content-type": "application/x-www-form-urlencoded",
        "sec-fetch-site": site,
      };
      return await fetch(`http://127.0.0.1:${port}/callback`, { method: "POST", headers, body });
    }

    const page = await post("code=%22%3E%3Cb%3E&%22%3E%3Ci%3E=1");
    expect(page.headers.get("cache-control")).toBe("no-store");
    expect(page.headers.get("content-security-policy")).toContain("frame-ancestors 'none'");
    expect(await page.text()).toContain(
      'name="code" value="&#34;&#62;&#60;b&#62;"><input type="hidden" name="&#34;',
    );
    expect(await (await post("code=1", "same-origin")).text()).toBe("handled");
    expect((await post("code=1&coatcheck_relayed=1")).status).toBe(403);
    expect((await post("a=1&".repeat(65))).status).toBe(413);
    expect((await post(`code=${"a".repeat(300_000)}`)).status).toBe(413);
  });
});
