import { followStream, SessionGate } from "@coatcheck/client/http";
import { expect, it } from "vitest";

import { startApplication } from "./application.ts";

async function open(hasToken = true) {
  const site = await startApplication();
  const ended = new AbortController();
  const { coatcheck } = await new SessionGate(site.application.sessions).open({
    native: undefined,
    method: "GET",
    ipAddress: undefined,
    header: (name) => (hasToken && name === "cookie" ? site.cookie.cookie : undefined),
    onEnd: (listener) => {
      if (ended.signal.aborted) listener();
      else ended.signal.addEventListener("abort", listener);
    },
  });
  return { ...site, coatcheck, ended };
}

it("refuses a request without a session, and releases the source", async () => {
  const { coatcheck, application } = await open(false);

  const stream = followStream(coatcheck, application.subscribe());

  await expect(stream.next()).rejects.toMatchObject({ code: "no-token", status: 401 });
  expect(application.subscribers).toBe(0);
});

it("delivers no item that was waiting when the session ended", async () => {
  const { coatcheck, application, revoke } = await open();
  let ended: Promise<unknown> | undefined;
  const stream = followStream(coatcheck, (signal) => {
    ended = new Promise((resolve) => {
      signal.addEventListener("abort", resolve);
    });
    return application.subscribe();
  });
  application.emit("item", "a");

  await revoke();
  await ended;

  await expect(stream.next()).rejects.toMatchObject({ code: "revoked" });
  expect(await stream.next()).toEqual({ done: true, value: undefined });
});

it("throws when the request ends, and for a stream that starts later", async () => {
  const { coatcheck, application, ended, followers } = await open();
  const waiting = followStream(coatcheck, application.subscribe()).next();

  ended.abort();

  await expect(waiting).rejects.toMatchObject({ name: "AbortError" });
  await expect(followStream(coatcheck, application.feed()).next()).rejects.toMatchObject({
    name: "AbortError",
  });
  expect([followers(), application.subscribers]).toEqual([0, 0]);
});

it("returns at once, even if the source ignores its signal", async () => {
  const { coatcheck, application, followers } = await open();
  const stream = followStream(coatcheck, application.feed());
  const waiting = stream.next();

  await stream.return?.();

  expect([(await waiting).done, followers()]).toEqual([true, 0]);
});

it("passes on the errors of its source, and releases the follower", async () => {
  const { coatcheck, followers } = await open();
  const error = new Error("The source is broken");
  async function* broken(): AsyncIterable<never> {
    yield await Promise.reject(error);
  }

  await expect(followStream(coatcheck, broken).next()).rejects.toBe(error);
  expect(() => followStream(coatcheck, () => expect.fail(error.message))).toThrow(error.message);
  expect(followers()).toBe(0);
});
