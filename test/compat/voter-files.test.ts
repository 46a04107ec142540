// A release's voters elect a new Redis primary and stop. The current build takes over their files.

import { ValidationOutcome } from "@coatcheck/proto";
import { expect, it } from "vitest";

import { failure } from "../kit/clients/session-api.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build, CURRENT } from "./support/build.ts";
import { isSupported, releasesSince } from "./support/releases.ts";
import { startVoters } from "./support/voters.ts";

const { VALID, REVOKED } = ValidationOutcome;

it.each(releasesSince("483b531e"))(
  "the voters' files of release $name keep their identity, and rule out a superseded primary",
  { timeout: 600_000 },
  async ({ name }) => {
    const release = new Build(name);
    const { old, next, voters, promote } = await startVoters([release, release, release]);
    const [a, b, c] = voters;
    const [live, ended] = [await a.logIn(), await a.logIn()];
    await promote();
    for (const voter of voters) await voter.stop();
    for (const voter of [a, b]) {
      voter.endpoint.redirect(next.port);
      await voter.start(release);
    }
    const journals = [await a.untilVoting(next), await b.untilVoting(next)];
    await a.logOut(ended);
    await Promise.all([a.stop(), b.stop()]);

    // Only the file of b records the election. The restart opens a higher generation than b's votes.
    await old.restart();
    await eventually(() => old.admin.dbsize());
    b.endpoint.redirect(old.port);
    await Promise.all([b.start(CURRENT), c.start(CURRENT)]);

    await eventually(() => b.instance().child.stderr.includes("this Redis was superseded"));
    expect((await failure(c.instance().api.validate(live))).code).toBe("UNAVAILABLE");

    await Promise.all([b.stop(), c.stop()]);
    b.endpoint.redirect(next.port);
    await Promise.all([a.start(CURRENT), b.start(CURRENT)]);
    expect([await a.untilVoting(next), await b.untilVoting(next)]).toEqual(journals);
    expect(await b.outcomes(live, ended)).toEqual([VALID, REVOKED]);

    if (!isSupported(name)) return;
    // The release reads the file that the current build has written.
    await b.stop();
    await b.start(release);
    expect(await b.untilVoting(next)).toBe(journals[1]);
  },
);
