import { describe, expect, it } from "vitest";

import { onNode } from "./frameworks/http.ts";
import { FRAMEWORKS, openSite } from "./site.ts";

describe("a login", () => {
  it("does not inherit the client id of another application's anonymous session", async () => {
    const { browser, sessions } = await openSite(onNode, { clientId: "shop" });
    const visitor = { anonymous: true, policy: "anonymous", clientId: "back-office" } as const;
    const { token } = await sessions.create(visitor);
    browser.store(`__Host-session=${token.reveal()}; Secure; Path=/`);

    await browser.logIn();

    expect(await browser.session()).toMatchObject({ subject: "ada", clientId: "shop" });
  });

  it("that fails removes the revoked previous session from the request and the browser", async () => {
    const { browser } = await openSite(onNode);
    await browser.logIn();

    const { is } = await browser.post(async (c) => {
      await expect(c.login({ subject: "bob", policy: "unheard-of" })).rejects.toMatchObject({
        reason: "unknown-policy",
      });
    });

    expect([is, (await browser.post((c) => c.ensureAnySession())).is]).toEqual([
      "200 nobody",
      "200",
    ]);
  });
});

describe.each(FRAMEWORKS)("a login on %s", (_name, framework) => {
  it.each([false, true])(
    "records the address and user agent (visitor first: %s)",
    async (wasVisitor) => {
      const { browser } = await openSite(framework);
      const request = { headers: { "user-agent": "Phone/1" } };
      if (wasVisitor) await browser.post((c) => c.ensureAnySession());

      await browser.post((c) => c.login({ subject: "ada" }), request);

      expect((await browser.session()).device).toMatchObject({
        ipAddress: expect.stringContaining("127.0.0.1") as string,
        userAgent: expect.stringMatching(/Phone\/1|^grpc-node/) as string,
      });
    },
  );
});
