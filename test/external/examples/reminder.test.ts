import { expect, it, vi } from "vitest";

import { createReminderQueue, remind } from "../../../examples/shop/reminder.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { Shopper } from "./shopper.ts";
import { startTwoShops } from "./two-shops.ts";

async function queueReminder() {
  const shops = await startTwoShops();
  const ada = await new Shopper().logIn(shops.one);
  await ada.submit(`${shops.one}/cart/parka`);
  expect(await ada.read(shops.one)).toContain('action="/reminder"');
  expect((await ada.submit(`${shops.one}/reminder`)).status).toBe(303);
  return { ...shops, ada, token: String(shops.reminders[0]), send: vi.fn() };
}

it("reminds a user of the current cart, with a token that the shop refuses", async () => {
  const { one, sessions, ada, token, send } = await queueReminder();
  await ada.submit(`${one}/cart/raincoat`);

  createReminderQueue(sessions, send, () => Promise.resolve())(token);

  await eventually(() => send.mock.calls.length > 0);
  expect(send.mock.calls).toEqual([["ada, your cart has coats for €230."]]);
  const thief = new Shopper();
  await thief.jar.setCookie(`__Host-session=${token}; Secure; Path=/`, one);
  expect(await thief.status(`${one}/me`)).toBe(401);
});

it("retries if the token cannot be checked, and sends nothing after a logout", async () => {
  const { one, sessions, ada, token, send } = await queueReminder();
  const withoutKey = deployment.sdk(await deployment.startAuthority());
  expect(await remind(withoutKey, token, send)).toBe("retry");

  await ada.submit(`${one}/logout`);

  expect(await remind(sessions, token, send)).toBe("done");
  expect(send).not.toHaveBeenCalled();
});
