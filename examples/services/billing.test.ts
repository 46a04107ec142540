import { once } from "node:events";
import { promisify } from "node:util";

import { createSessionClient } from "@coatcheck/client";
import { startTestAuthority } from "@coatcheck/server/testing";
import { Client, credentials, Metadata, ServerCredentials, status } from "@grpc/grpc-js";
import { assert, expect, onTestFinished, test } from "vitest";

import { handlers } from "./billing.ts";
import { contractOf, createServer } from "./grpc.ts";
import { type Name, PROGRAMS, TENANT } from "./programs.ts";

/** Starts billing, logs ada in, and opens her stream with a token for `audience`. */
async function watchBalance(audience: Name) {
  const authority = await startTestAuthority({ callers: PROGRAMS });
  const gateway = createSessionClient({ ...authority.clientOptions("gateway"), tenantId: TENANT });
  const billing = createSessionClient({ ...authority.clientOptions("billing"), tenantId: TENANT });
  const server = createServer("billing", handlers, billing);
  onTestFinished(async () => {
    server.forceShutdown();
    await Promise.all([gateway.close(), billing.close()]);
    await authority.close();
  });
  await Promise.all([gateway.ready(), billing.ready()]);
  const bind = promisify(server.bindAsync.bind(server));
  const port = await bind("127.0.0.1:0", ServerCredentials.createInsecure());

  const { token } = await gateway.create({ subject: "ada" });
  const delegation = await gateway.delegate(token, { audience: [audience] });
  const method = contractOf("billing")["WatchBalance"];
  assert(delegation.kind === "delegated" && method !== undefined);
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  const stream = client.makeServerStreamRequest(
    method.path,
    method.requestSerialize,
    method.responseDeserialize,
    {},
    Metadata.fromHttp2Headers({ authorization: `Bearer ${delegation.token.reveal()}` }),
  );
  return { gateway, billing, token, stream, failure: once(stream, "error") };
}

test("a logout ends the user's stream", async () => {
  const { gateway, token, stream, failure } = await watchBalance("billing");
  expect(await once(stream, "data")).toEqual([{ user: "ada", cents: 1200 }]);

  await gateway.revoke({ token }, { reason: "user-logout" });

  expect(await failure).toMatchObject([{ code: status.UNAUTHENTICATED }]);
});

test("billing refuses a token for another audience", async () => {
  const { failure } = await watchBalance("watcher");

  expect(await failure).toMatchObject([{ code: status.UNAUTHENTICATED }]);
});

test("billing cannot log a user in", async () => {
  const { billing } = await watchBalance("billing");

  await expect(billing.create({ subject: "ada" })).rejects.toMatchObject({
    reason: "caller-not-allowed",
  });
});
