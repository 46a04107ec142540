import { describe, expect, it, vi } from "vitest";

import { asAnotherCaller } from "../../kit/clients/another-caller.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { onNode } from "./frameworks/http.ts";
import { Browser, connect, FRAMEWORKS, openSite, startApplication } from "./site.ts";

const GUARDED = { guardLogin: () => true };

describe.each(FRAMEWORKS)("guardLogin on %s", (_name, framework) => {
  it.each([false, true])(
    "refuses a login that a reset overtook (visitor first: %s)",
    async (wasVisitor) => {
      const { browser, sessions } = await openSite(framework, GUARDED);
      if (wasVisitor) await browser.post((c) => c.ensureAnySession());

      const { is } = await browser.post(async (c) => {
        await asAnotherCaller(() => sessions.revokeSubject("ada"));
        await c.login({ subject: "ada" });
      });

      expect(is).toBe("401 revoked");
      expect((await sessions.list("ada")).sessions).toEqual([]);
      expect((await browser.logIn()).is).toBe("200 ada");
    },
  );
});

describe("a guarded login", () => {
  it("succeeds with a marker that the handler took after another service's revocation", async () => {
    const { browser, sessions } = await openSite(onNode, GUARDED);

    const { is } = await browser.post(async (c) => {
      await asAnotherCaller(() => sessions.revokeSubject("ada"));
      await c.beginLogin();
      await c.login({ subject: "ada" });
    });

    expect(is).toBe("200 ada");
  });

  it("uses the marker of an earlier request, until that expires", async () => {
    const { browser, sessions, clock } = await openSite(onNode, GUARDED);
    let loginMarker = "";
    await browser.post(async (c) => (loginMarker = await c.beginLogin()));
    await sessions.revokeSubject("ada");

    async function finish(subject: string): Promise<string> {
      const { is } = await browser.post(async (c) => {
        c.continueLogin(loginMarker);
        await c.login({ subject });
      });
      return is;
    }

    expect([await finish("ada"), await finish("bob")]).toEqual(["401 revoked", "200 bob"]);
    clock.shiftMs += 601_000;
    expect(await finish("bob")).toBe("401 expired-absolute");
  });

  it("is unavailable if the request got no marker, even once the authority is back", async () => {
    const { authority, sessions } = await openSite(onNode);
    const client = connect(authority.address);
    const unreachable = deployment.sdk(`127.0.0.1:${await freePort()}`);
    vi.spyOn(client, "beginLogin").mockImplementationOnce(() => unreachable.beginLogin());
    const warn = vi.fn();
    const options = { ...GUARDED, logger: { info: vi.fn(), warn } };
    const browser = new Browser([await startApplication(onNode, client, options)]);

    expect((await browser.logIn()).is).toBe("503 unavailable");

    expect((await sessions.list("ada")).sessions).toEqual([]);
    expect(warn).toHaveBeenCalledWith("could not take a login marker", { reason: "unreachable" });
    expect((await browser.logIn()).is).toBe("200 ada");
  });

  it("fails on a route that is not selected, unless the handler takes a marker", async () => {
    const { browser } = await openSite(onNode, { guardLogin: () => false });

    const { is } = await browser.post(async (c) => {
      await expect(c.login({ subject: "bob" })).rejects.toThrow(/guardLogin does not select/);
      await c.beginLogin();
      await c.login({ subject: "ada" });
    });

    expect(is).toBe("200 ada");
  });
});
