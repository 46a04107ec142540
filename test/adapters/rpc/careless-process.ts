// A grpc-js server whose handler has no `catch`. It prints one port for each copy of the SDK.

import { registerHooks } from "node:module";

import type * as Client from "@coatcheck/client";
import type * as Grpc from "@coatcheck/client/grpc";
import { Server, ServerCredentials, type ServerDuplexStream } from "@grpc/grpc-js";

const [target = "", neighbour] = process.argv.slice(2);

async function chat(call: ServerDuplexStream<string, string>): Promise<void> {
  for await (const message of call as AsyncIterable<string>) {
    if (message === "fail") throw new Error("The handler's own fault");
    call.write(message);
  }
  call.end();
}

/** Resolves first, because `import` remembers the module of a specifier. */
async function load<Module>(specifier: string): Promise<Module> {
  return (await import(import.meta.resolve(specifier))) as Module;
}

async function serve(): Promise<number> {
  const { createSessionClient } = await load<typeof Client>("@coatcheck/client");
  const { coatcheck } = await load<typeof Grpc>("@coatcheck/client/grpc");
  const sessions = createSessionClient({
    target,
    credentials: "plaintext",
    tenantId: "acme",
    clientName: "chat",
    deadlineMs: 30_000,
  });
  await sessions.ready();
  const server = new Server({ interceptors: [coatcheck(sessions)] });
  server.register<string, string>(
    "/shop.Account/Chat",
    chat as () => void,
    (text) => Buffer.from(text),
    String,
    "bidi",
  );
  return await new Promise((resolve) => {
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (_error, port) => {
      resolve(port);
    });
  });
}

const ports = [await serve()];
if (neighbour === "a second copy of the SDK") {
  // Node loads a module again under another URL.
  registerHooks({
    resolve(specifier, context, next) {
      const resolved = next(specifier, context);
      const isSdk = /\/client\/dist\/[^?]*$/.test(resolved.url);
      return isSdk ? { ...resolved, url: `${resolved.url}?copy` } : resolved;
    },
  });
  ports.push(await serve());
}
if (neighbour === "a listener that rethrows if it is alone") {
  process.on("unhandledRejection", (reason) => {
    if (process.listenerCount("unhandledRejection") === 1) throw reason;
  });
}
process.stdout.write(`ports ${ports.join()}\n`);
