import { choosePrimary } from "#server/store/redis/connection/primary-choice.ts";
import { expect, it } from "vitest";

/** Reads "a1" as the node a with epoch 1. A capital letter is a Sentinel outside the URL. */
function vote(text: string) {
  const host = text.charAt(0).toLowerCase();
  const epoch = Number.parseInt(text.slice(1));
  const isListed = text.startsWith(host);
  return { address: { host, port: 6379 }, epoch, isListed, isLearned: !isListed };
}

it.each([
  // The votes, the Sentinels in the URL, the current primary, and the expected choice.
  ["b a a", 3, "a", "a elected 0"],
  ["b b a", 3, "a", "b elected 0"],
  ["b", 1, "a", "b elected 0"],
  ["a1 a1 b2", 3, "a1", "b elected 0"],
  ["a1 a1 b2", 3, "", "b elected 0"],
  ["b2", 3, "a1", "b elected 0"],
  ["B2", 1, "a1", "b elected 0"],
  ["a1 B2", 1, "a1", "a elected 0"],
  ["a a b2", 3, "a", "a elected 0"],
  ["b0", 1, "a1", "b elected 15000"],
  ["b1", 3, "a1", "b likely 3000"],
  ["b1", 3, "a2", "b likely 15000"],
  ["b B", 3, "a", "b likely 3000"],
  ["a B B", 3, "a", "b elected 0"],
  ["B", 1, "a", "b likely 3000"],
  ["a2 B1 B1", 3, "a2", "a elected 0"],
  ["B1 B1", 3, "a2", "b elected 15000"],
  ["a b", 2, "a", "b likely 15000"],
  ["a b A", 2, "a", "a likely 15000"],
  ["a0 b1", 3, "", "b likely 3000"],
])(
  "the votes %j of %i Sentinels, at the primary %j, give %j",
  (...[votes, listed, current, expected]) => {
    const primary = current === "" ? undefined : vote(current);

    const choice = choosePrimary(votes.split(" ").map(vote), { listed, size: 3 }, primary);

    const support = choice?.isElected === true ? "elected" : "likely";
    expect([choice?.address.host, support, choice?.waitMs].join(" ")).toBe(expected);
  },
);
