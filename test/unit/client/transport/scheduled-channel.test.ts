import { setImmediate } from "node:timers/promises";

import { ScheduledChannel } from "#client/transport/scheduled-channel.ts";
import { Channel, credentials, experimental } from "@grpc/grpc-js";
import { expect, it, onTestFinished, vi } from "vitest";

it("asks for no dial to an address that has left the name during grpc-js's backoff", async () => {
  let listener: experimental.ResolverListener | undefined;
  class Resolver {
    static readonly getDefaultAuthority = () => "name";
    readonly updateResolution = vi.fn();
    readonly destroy = vi.fn();
    constructor(_: unknown, given: experimental.ResolverListener) {
      listener = given;
    }
  }
  experimental.registerResolver("scheduled-channel-test", Resolver);
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  const addresses: string[] = [];
  // No dial is attempted, so no socket is opened.
  const channel = new ScheduledChannel(
    {
      schedule: (address, dial) => {
        if (addresses.push(address) === 1) dial.fail("refused");
        return () => undefined;
      },
    },
    "scheduled-channel-test:name",
    credentials.createInsecure(),
    { "grpc.enable_http_proxy": 0 },
  );
  onTestFinished(() => {
    channel.close();
    vi.useRealTimers();
  });
  for (const port of [1, 2]) {
    const endpoints = [{ addresses: [{ host: "127.0.0.1", port }] }];
    listener?.(experimental.statusOrFromValue(endpoints), {}, null, "");
    await setImmediate();
  }

  // Closing any channel removes the unused subchannels from the pool.
  new Channel("127.0.0.1:3", credentials.createInsecure(), {}).close();
  await setImmediate();
  await vi.advanceTimersByTimeAsync(2_000);

  expect(addresses).toEqual(["127.0.0.1:1", "127.0.0.1:2"]);
});
