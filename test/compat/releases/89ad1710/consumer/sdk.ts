import assert from "node:assert/strict";

import type {
  DelegateOptions,
  Delegation,
  FollowArgument,
  Predecessor,
  SessionClient,
} from "@coatcheck/client";

export async function useSdk(client: SessionClient): Promise<void> {
  await delegate(client);
  await replaceSession(client);

  const { token } = await client.create();
  const options: FollowArgument = {};
  client.follow(token, options).close();
  for (const following of [token].map(client.follow.bind(client))) following.close();
  const lagMs: number | undefined = client.status().watchLagMs;
  assert.equal(lagMs ?? 0, 0);
}

async function delegate(client: SessionClient): Promise<void> {
  const { token } = await client.create({ subject: "ada" });
  const options: DelegateOptions = { audience: ["orders"], lifetimeMs: 600_000 };
  const delegation: Delegation = await client.delegate(token, options);
  assert.equal(delegation.kind, "delegated");
  assert.ok(delegation.validForMs > 0);
  const job = delegation.token.reveal();

  assert.equal((await client.validate(job, { acceptDelegation: true })).kind, "valid");
  assert.equal((await client.validate(job)).kind, "invalid");

  await client.revoke({ token });
  const ended = await client.validate(job, { acceptDelegation: true });
  assert.equal(ended.kind === "invalid" && ended.outcome, "revoked");
  assert.equal(describe(await client.delegate(token, options)), "revoked");
}

/** Compiles only while the union has no further member. */
function describe(delegation: Delegation): string {
  switch (delegation.kind) {
    case "delegated":
      return "delegated";
    case "invalid":
      return delegation.outcome;
  }
}

async function replaceSession(client: SessionClient): Promise<void> {
  const { token, session } = await client.create({ subject: "bob" });
  const cause = { reason: "replaced", initiatingEntity: "user" } as const;
  const { revision: replacedAt } = await client.revoke({ token }, cause);
  const { revision } = await client.revokeSubject("bob");
  assert.ok(revision);

  const predecessor: Predecessor = { token, replacedAt, keepsDeadline: true };
  await assert.rejects(client.create({ subject: "bob", predecessor }), {
    reason: "session-not-live",
  });
  const next = await client.create({
    subject: "bob",
    predecessor: { ...predecessor, ownRevocations: [revision] },
  });
  assert.equal(next.session.absoluteExpiresAtMs, session.absoluteExpiresAtMs);
}
