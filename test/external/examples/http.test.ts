import { describe, expect, it, onTestFinished } from "vitest";

import { Users } from "../../../examples/shop/users.ts";
import { asAnotherCaller } from "../../kit/clients/another-caller.ts";
import { startProcess } from "../../kit/process/child.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { PASSWORD, Shopper } from "./shopper.ts";
import { startTwoShops } from "./two-shops.ts";

const NEW_PASSWORD = "a longer and newer one";

/** Waits until an instance rejects the token. */
async function loggedOut(shopper: Shopper, origin: string): Promise<void> {
  await eventually(async () => (await shopper.status(`${origin}/me`)) === 401);
}

describe("the shop, over two instances", () => {
  it("logs in with a password, identifies the user, and logs out on both", async () => {
    const { one, two } = await startTwoShops();
    const ada = new Shopper();
    expect(await ada.status(`${one}/account`)).toBe(401);
    expect((await ada.submit(`${one}/login`, { name: "ada", password: "no" })).status).toBe(400);
    expect(await ada.jar.getCookies(one)).toEqual([]);

    await ada.logIn(one);
    const thief = await ada.copy();
    expect(await thief.read(`${two}/account`)).toContain("Hello, ada");
    const feed = await thief.send(`${two}/feed`);
    await ada.submit(`${one}/logout`);

    expect(await ada.jar.getCookies(one)).toEqual([]);
    // The body resolves only when the stream ends.
    expect(await feed.text()).toMatch(/^data: /);
    expect(await thief.status(`${two}/account`)).toBe(401);
  });

  it("keeps a visitor's cart through the login, and loses no concurrent update", async () => {
    const { one, two } = await startTwoShops();
    const ada = new Shopper();
    await ada.submit(`${one}/cart/parka`);
    const planted = await ada.copy();
    await ada.logIn(two);
    expect(await planted.status(`${two}/me`)).toBe(401);

    await Promise.all([one, two, one, two, one, two].map((at) => ada.submit(`${at}/cart/parka`)));
    await ada.submit(`${one}/cart/parka`, { change: "remove" });

    expect(await ada.read(one)).toContain("6 × Parka");
    await eventually(async () => (await ada.read(two)).includes("Total: €840"));
  });

  it("lists every device of a user who has more than one page of them", async () => {
    const { one, sessions } = await startTwoShops();
    const laptop = await new Shopper().logIn(one);
    for (let count = 0; count < 60; count += 1)
      await sessions.create({ subject: "ada", policy: "unlimited" });

    expect((await laptop.read(`${one}/devices`)).match(/\/devices\/[^/"]+\/end/g)).toHaveLength(60);
  });

  it("ends a user's own device, and not another user's", async () => {
    const { one, two, sessions } = await startTwoShops();
    const laptop = await new Shopper().logIn(one);
    const phone = await new Shopper().logIn(two);
    const { sessionId } = (await sessions.create({ subject: "grace" })).session;

    expect((await laptop.submit(`${one}/devices/${sessionId}/end`)).status).toBe(404);
    expect((await sessions.get(sessionId)).state).toBe("active");
    expect((await laptop.submit(`${one}/devices/nonsense/end`)).status).toBe(400);

    const actions = (await laptop.read(`${one}/devices`)).match(/\/devices\/[^/"]+\/end/g);
    expect(actions).toHaveLength(1);
    await laptop.submit(one + String(actions));
    await loggedOut(phone, two);
    expect(await laptop.status(`${two}/me`)).toBe(200);
  });

  it.each([
    ["logs out everywhere but here", "/devices/end-others", {}],
    [
      "ends other sessions with a new password",
      "/account",
      { current: PASSWORD, new: NEW_PASSWORD },
    ],
  ])("%s, a copy of this cookie too", async (_title, path, form) => {
    const { one, two } = await startTwoShops();
    const laptop = await new Shopper().logIn(one);
    const others = [await new Shopper().logIn(two), await laptop.copy()];
    for (const other of others) expect(await other.status(`${two}/me`)).toBe(200);

    expect((await laptop.submit(one + path, form)).status).toBe(303);

    for (const other of others) await loggedOut(other, two);
    expect(await laptop.status(`${two}/me`)).toBe(200);
  });

  it("requires the current password and a long new one to change it", async () => {
    const { one, two } = await startTwoShops();
    const ada = await new Shopper().logIn(one);
    const url = `${one}/account`;

    expect((await ada.submit(url, { current: "no", new: NEW_PASSWORD })).status).toBe(400);
    expect((await ada.submit(url, { current: PASSWORD, new: "short" })).status).toBe(400);
    expect((await ada.submit(url, { current: PASSWORD, new: NEW_PASSWORD })).status).toBe(303);

    expect((await ada.submit(`${two}/login`, { name: "ada", password: PASSWORD })).status).toBe(
      400,
    );
    await ada.logIn(two, NEW_PASSWORD);
  });

  it("leaves no session if the password changes during a login", async () => {
    class RacingUsers extends Users {
      override async checkPassword(name: string, password: string) {
        const isCorrect = await super.checkPassword(name, password);
        await this.setPassword(name, NEW_PASSWORD);
        await asAnotherCaller(() => sessions.revokeSubject(name));
        return isCorrect;
      }
    }
    const { one, sessions } = await startTwoShops(new RacingUsers());

    const { status } = await new Shopper().submit(`${one}/login`, {
      name: "ada",
      password: PASSWORD,
    });

    expect(status).toBe(401);
    expect((await sessions.list("ada")).sessions).toEqual([]);
  });

  it("takes a payment after a second factor, once, and for the cart that was shown", async () => {
    const { one, two, authenticator } = await startTwoShops();
    const ada = await new Shopper().logIn(one);
    const thief = await ada.copy();
    await ada.submit(`${one}/cart/parka`);
    expect((await ada.submit(`${one}/checkout`)).status).toBe(403);

    const code = authenticator.generate();
    expect((await ada.submit(`${one}/confirm`, { code })).status).toBe(303);
    expect((await ada.submit(`${two}/confirm`, { code })).status).toBe(400);
    expect(await thief.status(`${one}/checkout`)).toBe(401);

    const outdated = await ada.hidden(`${two}/checkout`, "version");
    await ada.submit(`${one}/cart/trench`);
    expect((await ada.submit(`${two}/checkout`, { version: outdated })).status).toBe(409);
    const version = await ada.hidden(`${two}/checkout`, "version");
    const clicks = await Promise.all(
      [one, two].map((at) => ada.submit(`${at}/checkout`, { version })),
    );
    expect(clicks.map(({ status }) => status).sort()).toEqual([303, 409]);
  });

  it("requires a recent second factor, and limits guesses", async () => {
    const { one, two, sessions, authenticator } = await startTwoShops();
    const authenticatedAtMs = Date.now() - 6 * 60_000;
    const { token } = await sessions.create({ subject: "ada", aal: 2, authenticatedAtMs });
    const thief = new Shopper();
    await thief.jar.setCookie(`__Host-session=${token.reveal()}; Secure; Path=/`, one);
    expect(await thief.read(`${one}/checkout`)).toContain("One-time code");

    for (const code of ["", "1", "éééééé", "1234567", authenticator.generate({ timestamp: 0 })]) {
      expect((await thief.submit(`${one}/confirm`, { code })).status).toBe(400);
    }

    expect((await thief.submit(`${two}/confirm`, { code: authenticator.generate() })).status).toBe(
      429,
    );
  });

  it("refuses a form without its token, escapes HTML, and redirects to no other site", async () => {
    const { one } = await startTwoShops();
    const ada = new Shopper();

    const echo = await ada.submit(`${one}/login`, { name: '"><img>' });
    expect(await echo.text()).toContain('value="&#34;&#62;&#60;img&#62;"');
    expect(echo.headers.get("content-security-policy")).toContain("default-src 'self'");
    const login = await ada.submit(`${one}/login`, {
      name: "ada",
      password: PASSWORD,
      next: "//evil.example",
    });
    expect(login.headers.get("location")).toBe("/");
    expect((await ada.send(`${one}/logout`, {})).status).toBe(403);
    expect((await ada.submit(`${one}/logout`, { long: "x".repeat(5_000) })).status).toBe(400);
    expect(await ada.status(`${one}/me`)).toBe(200);
  });
});

describe("npm run example", () => {
  it("prints an address, a password and a code that work", async () => {
    const example = startProcess("npm", ["run", "example"], { env: { PORT: "0" }, input: "\n" });
    onTestFinished(async () => {
      await example.kill("SIGTERM");
    });
    const [, origin = ""] = await example.waitForLine(/Shop +(http\S+)/);
    const [, password = ""] = await example.waitForLine(/Password +(\S+)/);
    const [, code = ""] = await example.waitForLine(/Code +(\d+)/);

    const ada = await new Shopper().logIn(origin, password);

    expect((await ada.submit(`${origin}/confirm`, { code })).status).toBe(303);
  });
});
