// The writer's cache keeps the result of its own update (P-125).

import { TOKEN_PROOFS } from "#client/validation/token-proofs.ts";
import { describe, expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

async function start() {
  const authority = await deployment.startAuthority();
  // The proxy can cut the writer off from its events, so that only the response informs it.
  const proxy = await deployment.startProxy(authority);
  const writer = deployment.sdk(authority, { watchTarget: proxy.address });
  const other = deployment.sdk(authority);
  const { token, session } = await other.create({
    subject: "ada",
    authenticatedAtMs: Date.now() - 60_000,
  });
  await warmCache(writer, token);
  function update(options = {}) {
    const changes = { set: { cart: "1" }, invalidateCaches: true };
    return writer.update(session.sessionId, { ...changes, ...options });
  }
  return { authority, proxy, writer, other, token, update };
}

describe("after a client's own update", () => {
  it.each([true, false])(
    "the next validation is a hit: invalidateCaches %s",
    async (invalidate) => {
      const { writer, other, token, update } = await start();

      await update({ invalidateCaches: invalidate });

      const fresh = await other.validate(token, { touch: false });
      expect(fresh).toMatchObject({ kind: "valid", session: { version: 2 } });
      const session = fresh.kind === "valid" && fresh.session;
      expect(writer.peek(token)).toMatchObject({ source: "cache", session });
      expect(writer.peek(token, { requirements: { maxAuthAgeMs: 90_000 } })?.kind).toBe("valid");
      expect(writer.peek(token, { requirements: { maxAuthAgeMs: 30_000 } })?.kind).toBe("invalid");
    },
  );

  it("the token's proof survives if the update's event arrives before its response (P-154)", async () => {
    const authority = await deployment.startAuthority();
    const proxy = await deployment.startProxy(authority);
    const writer = deployment.sdk(proxy.address, { watchTarget: authority.address });
    const { token, session } = await writer.create({ subject: "ada" });
    await warmCache(writer, token);
    proxy.stall("server-to-client");

    const changes = { set: { cart: "1" }, invalidateCaches: true };
    const updated = writer.update(session.sessionId, changes);
    await eventually(() => writer.peek(token) === undefined);
    proxy.heal();
    await updated;

    const cached = writer.peek(token);
    expect(cached?.kind === "valid" && TOKEN_PROOFS.has(cached.session)).toBe(true);
  });

  it("a later revocation still ends the session", async () => {
    const { writer, other, token, update } = await start();
    await update();

    await other.revoke({ token });

    await eventually(() => writer.peek(token)?.kind !== "valid");
    expect(await writer.validate(token)).toMatchObject({ outcome: "revoked" });
  });

  it.each(["periodic", "privilege-change"] as const)(
    "a token that an unseen %s rotation has replaced is not cached",
    async (trigger) => {
      const { proxy, writer, other, token, update } = await start();
      proxy.stall();
      await other.rotate(token, { trigger });

      await update();

      expect(writer.peek(token)).toBeUndefined();
    },
  );

  it("a shorter idle timeout applies to the cached result", async () => {
    const { writer, token, update } = await start();

    await update({ idleTimeoutMs: 20_000 });

    expect(writer.peek(token, { touch: false })?.holdsForMs).toBeLessThanOrEqual(20_000);
  });

  it("overlapping updates leave no older version in the cache", async () => {
    const { writer, token, update } = await start();

    await Promise.all([1, 2, 3].map((key) => update({ set: { [key]: "" } })));

    expect(await writer.validate(token)).toMatchObject({ session: { version: 4 } });
  });

  it("a session that was not cached stays uncached", async () => {
    const { writer } = await start();
    const { token, session } = await writer.create({ subject: "bob" });

    await writer.update(session.sessionId, { set: { cart: "1" } });

    expect(writer.peek(token)).toBeUndefined();
  });
});
