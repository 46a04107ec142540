import assert from "node:assert/strict";

import { checkpointRevision, effectOnSession, type SessionClient } from "@coatcheck/client";

export async function useSdk(client: SessionClient): Promise<void> {
  await watch(client);
  assert.equal(await client.importSession("a".repeat(32), { subject: "ada" }), "imported");
  assert.equal(typeof client.status().syncAgeMs, "number");
  client.onRevoked(() => undefined, { onGap: ({ reason }) => assert.fail(reason) })();
}

async function watch(client: SessionClient): Promise<void> {
  const { token, session } = await client.create({ attributes: new Map([["cart", "7"]]) });
  const { sessionId } = session;
  for await (const event of client.watch({ signal: AbortSignal.timeout(60_000) })) {
    if (event.kind === "connected") await client.revoke({ sessionId });
    if (effectOnSession(event, session).kind !== "ended") continue;
    const minRevision = checkpointRevision(event.checkpoint, sessionId);
    assert.ok(minRevision);
    assert.equal((await client.validate(token, { minRevision })).kind, "invalid");
    return;
  }
  assert.fail("The watch did not deliver the revocation");
}
