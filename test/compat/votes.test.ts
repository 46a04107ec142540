// The vote in a mixed fleet. docs/operations/upgrading.md states these results.

import { ValidationOutcome } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { deployment } from "../kit/deployment/vitest.js";
import { Build, CURRENT, outputOf } from "./support/build.js";
import { fleetOf, fleetsSince } from "./support/fleets.js";
import { isSince } from "./support/releases.js";
import { startVoters } from "./support/voters.js";

const { VALID, REVOKED } = ValidationOutcome;

describe.each(fleetsSince("483b531e"))(
  "the voters of release $name",
  { timeout: 600_000 },
  ({ name }) => {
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
          expect(await voter.outcomes(live, ...ended)).toEqual([
            VALID,
            ...ended.map(() => REVOKED),
          ]);
        }
      }
    });

    // Release 483b531e would not check the token of such a logout.
    const replaysUnmatched = isSince(name, "89ad1710");

    it(`${replaysUnmatched ? "replay" : "ignore"} a journaled logout that found no record`, async () => {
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
      expect(await client.validate(lost)).toMatchObject(
        replaysUnmatched ? { outcome: "revoked" } : { kind: "valid" },
      );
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
  },
);

describe.each(fleetOf("e436f6c3"))("an instance of release $name", ({ name }) => {
  const release = new Build(name);

  it.each(["COATCHECK_VOTER", "COATCHECK_REQUIRE_VOTES"])(
    "refuses to start with %s, even if it is 0",
    async (variable) => {
      for (const value of ["0", "1"]) {
        const child = release.start(["serve"], {
          COATCHECK_LISTEN: "127.0.0.1:0",
          [variable]: value,
        });

        await expect(outputOf(deployment.adopt(child))).rejects.toThrow(
          new RegExp(`with 2\n.*${variable}`, "s"),
        );
      }
    },
  );

  it("replays a voter's journal after a rollback", async () => {
    const { next, voters, promote } = await startVoters([CURRENT, CURRENT, CURRENT]);
    const [voter] = voters;
    const [live, ended] = [await voter.logIn(), await voter.logIn()];
    await promote();
    await voter.logOut(ended);
    for (const each of voters) await each.stop();

    const env = { COATCHECK_JOURNAL_DIR: voter.journal };
    const client = deployment.sdk(await release.serveRedis(deployment, next.url, env));
    await client.ready();

    expect(await client.validate(ended)).toMatchObject({ outcome: "revoked" });
    expect(await client.validate(live)).toMatchObject({ kind: "valid" });
  });
});
