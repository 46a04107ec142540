import { coatcheck, sendStream, SessionRefusal } from "@coatcheck/client/grpc";
import { Server, type ServerWritableStream, type ServiceDefinition } from "@grpc/grpc-js";
import { expect, it } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { startApplication } from "./application.ts";
import { bind, dial } from "./frameworks/grpc.ts";
import { ACCOUNT, type Text } from "./frameworks/nice-grpc.ts";

type Call = ServerWritableStream<Text, Text>;

async function start(feed: (call: Call) => void) {
  const { application, bearer } = await startApplication();
  const warnings: unknown[] = [];
  const logger = {
    info: () => undefined,
    warn: (_message: string, fields: unknown) => warnings.push(fields),
  };
  const server = new Server({ interceptors: [coatcheck(application.sessions, { logger })] });
  server.addService(ACCOUNT as unknown as ServiceDefinition, { feed });
  return { ...dial(await bind(server))("feed", bearer), application, warnings };
}

it.for([
  [new TypeError("a secret"), "INTERNAL", [{ error: "TypeError" }]],
  [new SessionRefusal("insufficient-aal"), "PERMISSION_DENIED insufficient-aal", []],
] as const)("sendStream converts a source's %s", async ([error, status, logged]) => {
  const { outcome, warnings } = await start((call) => {
    sendStream(call, () => {
      throw error;
    });
  });

  expect([await outcome, warnings]).toEqual([status, logged]);
});

it("sendStream aborts a source that starts after its call has ended", async () => {
  let isAborted: boolean | undefined;
  const { call, received, application, warnings } = await start((served) => {
    served.write({ value: "open" });
    served.on("close", () => {
      sendStream(served, async function* (signal) {
        isAborted = signal.aborted;
        for await (const value of application.feed(signal)) yield { value };
      });
    });
  });
  await eventually(() => received.length === 1);

  call.cancel();

  await eventually(() => isAborted !== undefined);
  expect([isAborted, application.subscribers, warnings]).toEqual([true, 0, []]);
});
