import { createSessionClient } from "@coatcheck/client";
import { type LoggerOptions, pino } from "pino";
import { expect, it } from "vitest";

import { freePort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";

const SWAPPED: LoggerOptions = {
  hooks: {
    logMethod(input, method) {
      Reflect.apply(method, this, input.toReversed());
    },
  },
};

it.for([
  ["its defaults", {}],
  ["a hook that swaps the arguments", SWAPPED],
] as const)("logs a message's fields through pino with %s", async ([, options]) => {
  const lines: unknown[] = [];
  await using sessions = createSessionClient({
    target: `127.0.0.1:${await freePort()}`,
    credentials: "plaintext",
    tenantId: "acme",
    clientName: "orders",
    logger: pino({ ...options, level: "warn" }, { write: (line) => lines.push(JSON.parse(line)) }),
  });

  sessions.ready().catch(() => undefined);
  await eventually(() => lines.length > 0);

  expect(lines[0]).toMatchObject({
    msg: expect.stringContaining("cannot receive revocations") as unknown,
    why: expect.stringContaining("nothing listens") as unknown,
  });
});
