import { expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.js";

it("ioredis writes each command to `stream` at once, so corking it merges the writes", async () => {
  const { admin } = await deployment.startRedis();
  await admin.ping();

  admin.stream.cork();
  const replies = Promise.all([admin.ping(), admin.ping()]);
  const bufferedBytes = admin.stream.writableLength;
  admin.stream.uncork();

  expect(bufferedBytes).toBe(2 * "*1\r\n$4\r\nping\r\n".length);
  expect(await replies).toEqual(["PONG", "PONG"]);
});
