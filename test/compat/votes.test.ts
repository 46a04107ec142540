// The vote in a mixed fleet.

import { ValidationOutcome } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { deployment } from "../kit/deployment/vitest.ts";
import { Build, CURRENT } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";
import { startVoters } from "./support/voters.ts";

const { VALID, REVOKED } = ValidationOutcome;

describe.each(SUPPORTED)("the voters of release $name", { timeout: 600_000 }, ({ name }) => {
  const release = new Build(name);

  it("keep a quorum and every logout through a rolling upgrade", async () => {
    const { voters } = await startVoters([release, release, release]);
    const [a, b, c] = voters;
    const live = await a.logIn();
    const ended: string[] = [];

    for (const [upgraded, other] of [
      [a, b],
      [b, c],
      [c, a],
    ] as const) {
      const token = await upgraded.logIn();
      await upgraded.stop();
      await other.logOut(token);
      ended.push(token);
      await upgraded.start(CURRENT);
      await upgraded.untilVoting();

      for (const voter of voters) {
        expect(await voter.outcomes(live, ...ended)).toEqual([VALID, ...ended.map(() => REVOKED)]);
      }
    }
  });

  it("replay a journaled logout that found no record", async () => {
    const { old, next, voters, promote } = await startVoters([CURRENT, CURRENT, CURRENT]);
    const [voter] = voters;
    const ended = await voter.logIn();
    await promote();
    const lost = await voter.logIn();
    for (const { endpoint } of voters) endpoint.redirect(next.port);
    await voter.logOut(lost);
    await voter.logOut(ended);
    await Promise.all(voters.map((each) => each.stop()));

    const env = { COATCHECK_JOURNAL_DIR: voter.journal };
    const client = deployment.sdk(await release.serveRedis(deployment, old.url, env));
    await client.ready();

    expect(await client.validate(ended)).toMatchObject({ outcome: "revoked" });
    expect(await client.validate(lost)).toMatchObject({ outcome: "revoked" });
  });

  it("elect a new primary with a current voter, and replay the logouts that it lacks", async () => {
    const { old, next, voters, promote } = await startVoters([release, CURRENT, release]);
    const [older, current, third] = voters;
    const tokens = [await older.logIn(), await older.logIn(), await current.logIn()] as const;
    // A majority now needs both builds.
    await third.stop();
    await promote();
    await current.logOut(tokens[1]);
    await older.logOut(tokens[2]);

    await old.kill();
    for (const { endpoint } of voters) endpoint.redirect(next.port);

    for (const voter of [older, current]) {
      expect(await voter.outcomes(...tokens)).toEqual([VALID, REVOKED, REVOKED]);
    }
  });
});
