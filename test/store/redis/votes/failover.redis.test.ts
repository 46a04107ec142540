// The vote through the loss of a replica and through failovers (P-131 to P-138).

import { copyFileSync } from "node:fs";
import { join as joinPath } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { partitionOf } from "#server/session/partition.ts";
import { formatToken, randomSecret } from "#server/session/token.ts";
import { VOTE_WINDOW_MS } from "#server/store/redis/connection/vote-proofs.ts";
import { describe, expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { withLeastPrivilege } from "../../../kit/redis/acl.ts";
import { connectionsTo } from "../../../kit/redis/clients.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { L_MS, Member, startFleet } from "./fleet.ts";

describe("instances that rely on votes", () => {
  it("serve without the replica and through a rolling restart", async () => {
    const { next, voters, join } = await startFleet();
    const other = await join(undefined);
    const sessions = deployment.sdk(other.instance);
    async function logOut(propagation: "replicated" | "everywhere") {
      const { sessionId } = await other.login();
      return await sessions.revoke({ sessionId }, { propagation });
    }
    const { token } = await other.login();
    expect(await logOut("replicated")).toMatchObject({ achieved: "replicated" });

    await next.kill();
    const everywhere = logOut("everywhere");
    for (const voter of voters) {
      await voter.stop();
      expect(await other.outcome(token)).toBe("VALID");
      await voter.start({ replicas: { total: 1, required: 1, maxLagMs: 1_000 } });
      await voter.until(token, "VALID");
    }

    expect(await everywhere).toMatchObject({ achieved: "committed", effectiveWithinMs: 0 });
    expect(await other.outcome(token)).toBe("VALID");
    expect(await logOut("replicated")).toMatchObject({ achieved: "committed" });
    const { sessionId } = await other.login();
    const { effectiveWithinMs } = await sessions.revoke({ sessionId });
    expect(effectiveWithinMs).toBe(L_MS + 3 + VOTE_WINDOW_MS);
  });

  it("leave an old primary, which only a restore brings back", async () => {
    const { old, next, voters, promote, restore } = await startFleet();
    const [a, b, stranded] = voters;
    const [onNew, onOld, live] = [await a.login(), await a.login(), await a.login()];

    await promote();
    await stranded.revoke(onOld.sessionId);
    // The open connections stay with the old primary.
    for (const { endpoint } of [a, b]) endpoint.targetPort = next.port;
    await eventually(async () => {
      const lines = await connectionsTo(next.admin);
      return lines.filter((line) => line.includes(" sub=1 ")).length === 2;
    });
    await eventually(() => a.revoke(onNew.sessionId));
    await sleep(VOTE_WINDOW_MS);
    expect(await stranded.outcome(onNew.token)).toBe("UNAVAILABLE");
    await stranded.untilLogged("fewer than two voters");

    // Both restarts open a higher generation on the old primary, and a second voter returns there.
    await stranded.start();
    await old.restart();
    await eventually(() => old.admin.dbsize());
    await withLeastPrivilege(old.url);
    a.endpoint.redirect(old.port);
    await a.start();
    await a.untilLogged("this Redis was superseded");
    await sleep(1_500);
    expect([await a.outcome(live.token), await stranded.outcome(live.token)]).toEqual([
      "UNAVAILABLE",
      "UNAVAILABLE",
    ]);

    for (const { endpoint } of voters) endpoint.targetPort = next.port;
    expect(await stranded.firstOutcome(onOld.token)).toBe("REVOKED");
    for (const voter of voters) expect(await voter.firstOutcome(onNew.token)).toBe("REVOKED");

    // An endpoint that leads back to the old primary moves nobody.
    b.endpoint.targetPort = old.port;
    await b.untilLogged("Correct the endpoint");
    await b.until(live.token, "VALID");
    await b.revoke(live.sessionId);
    await next.kill();
    for (const { endpoint } of voters) endpoint.redirect(old.port);
    await b.untilLogged("run coatcheck restore");
    await restore(old);
    for (const voter of voters) expect(await voter.firstOutcome(live.token)).toBe("REVOKED");
  });

  it("replay the logout of a login that only the old primary has, if it was authorized", async () => {
    const { old, next, voters, promote, restore } = await startFleet();
    const [a] = voters;
    await promote();
    const [byToken, byId, forged, foreign] = [
      await a.login(),
      await a.login(),
      await a.login(),
      await a.login(),
    ];
    for (const { endpoint } of voters) endpoint.redirect(next.port);
    for (const { token } of [byToken, byId, forged, foreign]) await a.until(token, "NOT_FOUND");
    const { api } = a.instance;
    await api.revoke({ target: { $case: "token", value: byToken.token } });
    await a.revoke(byId.sessionId);
    await api.revoke({
      target: { $case: "token", value: formatToken(forged.sessionId, randomSecret()) },
    });
    await api.revoke({
      target: { $case: "sessionId", value: foreign.sessionId },
      tenantId: "other",
    });

    await next.kill();
    for (const { endpoint } of voters) endpoint.redirect(old.port);
    await restore(old);

    const outcomes = [byToken, byId, forged, foreign].map(({ token }) => a.firstOutcome(token));
    expect(await Promise.all(outcomes)).toEqual(["REVOKED", "REVOKED", "VALID", "VALID"]);
  });

  it("revoke a session whose updateSubject the promoted replica lacks (P-141)", async () => {
    const { old, next, voters, promote } = await startFleet();
    const sessions = deployment.sdk(voters[0].instance);
    const { token } = await sessions.create({ subject: "ada", attributes: { role: "admin" } });
    await promote();
    await sessions.updateSubject("ada", { set: { role: "guest" } });

    await old.kill();
    for (const { endpoint } of voters) endpoint.redirect(next.port);

    await voters[1].until(token.reveal(), "REVOKED");
    expect(await voters[2].firstOutcome(token.reveal())).toBe("REVOKED");
  });

  it("cannot replay an updateSubject for a login that only the old primary has", async () => {
    const { old, next, voters, promote, restore } = await startFleet();
    const sessions = deployment.sdk(voters[0].instance);
    const login = { subject: "ada", attributes: { role: "admin" } };
    const replicated = (await sessions.create(login)).token.reveal();
    await promote();
    const lost = (await sessions.create(login)).token.reveal();
    for (const { endpoint } of voters) endpoint.redirect(next.port);
    await voters[0].until(lost, "NOT_FOUND");
    await eventually(() => sessions.updateSubject("ada", { set: { role: "guest" } }));

    await next.kill();
    for (const { endpoint } of voters) endpoint.redirect(old.port);
    await restore(old);

    expect(await voters[1].firstOutcome(replicated)).toBe("REVOKED");
    const result = await deployment.sdk(voters[1].instance).validate(lost);
    expect(result.kind === "valid" && result.session.attributes.get("role")).toBe("admin");
  });

  it("stay with a majority on the old primary, and replay its journals", async () => {
    const { old, next, voters, join, promote } = await startFleet();
    const [a, b, early] = voters;
    const other = await join(undefined);
    const { token, sessionId } = await a.login();
    await promote();
    // A replica of the promoted node does not stand in for the vote.
    await deployment.startRedis({ replicaOf: next });
    for (const { endpoint } of [early, other]) endpoint.redirect(next.port);

    await other.untilLogged("fewer than two voters");
    expect(await early.outcome(token)).toBe("UNAVAILABLE");
    await expect(early.instance.api.create()).rejects.toThrow(/UNAVAILABLE/);
    await a.revoke(sessionId);

    // Only the journal of one voter has the revocation.
    await Promise.all([a.stop(), b.stop(), old.kill()]);
    a.endpoint.redirect(next.port);
    await a.start();
    expect(await other.firstOutcome(token)).toBe("REVOKED");
  });

  it("move to a backup of their primary only after a restore", async () => {
    const { old, voters, join, restore } = await startFleet();
    const [[a], other, copy] = [voters, await join(undefined), await deployment.startRedis()];
    const before = await a.login();
    await old.admin.save();
    copyFileSync(joinPath(old.folder, "dump.rdb"), joinPath(copy.folder, "dump.rdb"));
    await copy.restart();
    await eventually(() => copy.admin.dbsize());
    await withLeastPrivilege(copy.url);
    const after = await a.login();

    for (const { endpoint } of voters) endpoint.targetPort = copy.port;
    other.endpoint.redirect(copy.port);
    for (const voter of voters) {
      await voter.untilLogged("Correct the endpoint");
      expect(await voter.outcome(after.token)).toBe("VALID");
    }
    // An instance that cannot serve moves to an equal election.
    expect(await other.outcome(after.token)).toBe("UNAVAILABLE");
    other.endpoint.targetPort = old.port;
    await other.until(after.token, "VALID");

    await restore(copy, { revokeAll: true });
    await a.until(before.token, "REVOKED");
  });

  it("judge each primary of a cluster alone", async () => {
    const config = { "cluster-node-timeout": "600000", "cluster-require-full-coverage": "no" };
    const cluster = await deployment.startRedis({ topology: "cluster", config });
    const replica = await cluster.addReplica(config);
    const voters = [0, 1].map((voter) => new Member({ url: cluster.url, voter }));
    await Promise.all(voters.map((voter) => voter.start()));
    const [a, b] = voters as [Member, Member];
    async function loginIn(isWanted: (partition: number) => boolean) {
      let subject = 0;
      return await eventually(async () => {
        const { token, session } = await a.instance.api.create({ subject: `u${(subject += 1)}` });
        return isWanted(partitionOf(session?.sessionId ?? "")) && token;
      });
    }
    const [first, last] = [await loginIn((p) => p <= 4), await loginIn((p) => p >= 12)];
    await b.until(last, "VALID");
    await replica.untilReplicaOf(cluster.servers[0]);

    await cluster.servers[0].kill();
    expect(await a.outcome(first)).toBe("UNAVAILABLE");
    await sleep(VOTE_WINDOW_MS);
    expect(await b.firstOutcome(last)).toBe("VALID");
    await replica.admin.call("CLUSTER", "FAILOVER", "TAKEOVER");

    expect(await a.firstOutcome(first)).toBe("VALID");
  });
});
