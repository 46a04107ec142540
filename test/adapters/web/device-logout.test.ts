// P-177: a logout by id reaches a device whose user has since logged in again.

import { describe, expect, it } from "vitest";

import { asAnotherCaller } from "../../kit/clients/another-caller.ts";
import { FRAMEWORKS, openSite } from "./site.ts";

describe.each(FRAMEWORKS)("a repeated login on %s", (_name, framework) => {
  async function start() {
    const { browser, sessions } = await openSite(framework);
    await browser.logIn();
    const { sessionId } = await browser.session();
    function revoke() {
      return sessions.revoke({ sessionId }, { subject: "ada" });
    }
    return { browser, sessions, revoke };
  }

  it("ends with a revocation of the earlier id", async () => {
    const { browser, sessions, revoke } = await start();
    await browser.logIn();
    await browser.logIn();

    expect(await asAnotherCaller(revoke)).toMatchObject({ found: true, alreadyRevoked: false });

    expect((await sessions.list("ada")).sessions).toEqual([]);
  });

  it("survives its own handler's revocation of the earlier id", async () => {
    const { browser, sessions, revoke } = await start();

    await browser.post((coatcheck) => coatcheck.login({ subject: "ada" }).then(revoke));

    expect((await sessions.list("ada")).sessions).toHaveLength(1);
  });

  it("follows its own handler's revocation of the request's session", async () => {
    const { browser, revoke } = await start();

    const { is } = await browser.post(async (coatcheck) => {
      await revoke();
      await revoke();
      await coatcheck.login({ subject: "ada" });
    });

    expect(is).toBe("200 ada");
  });

  it("survives that revocation if it is another user's", async () => {
    const { browser, sessions, revoke } = await start();
    await browser.logIn({ subject: "bob" });

    await asAnotherCaller(revoke);

    expect((await sessions.list("bob")).sessions).toHaveLength(1);
  });
});
