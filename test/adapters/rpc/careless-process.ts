// A grpc-js server whose handler has no `catch`.

import { createSessionClient } from "@coatcheck/client";
import { coatcheck } from "@coatcheck/client/grpc";
import { Server, ServerCredentials, type ServerDuplexStream } from "@grpc/grpc-js";

const sessions = createSessionClient({
  target: process.argv[2] ?? "",
  credentials: "plaintext",
  tenantId: "acme",
  clientName: "chat",
  deadlineMs: 30_000,
});
await sessions.ready();

async function chat(call: ServerDuplexStream<string, string>): Promise<void> {
  for await (const message of call as AsyncIterable<string>) {
    if (message === "fail") throw new Error("The handler's own fault");
    call.write(message);
  }
  call.end();
}

const server = new Server({ interceptors: [coatcheck(sessions)] });
server.register<string, string>(
  "/shop.Account/Chat",
  chat as () => void,
  (text) => Buffer.from(text),
  String,
  "bidi",
);
server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (_error, port) => {
  process.stdout.write(`port ${port}\n`);
});
