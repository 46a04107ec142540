import { SentinelMembers } from "#server/store/redis/connection/sentinel-members.ts";
import { expect, it } from "vitest";

/** A letter is an address. Its capital is another address of the same Sentinel. */
function sentinel(host: string) {
  return { id: host.toLowerCase(), address: { host, port: 26379 } };
}

/** Starts from the URL "a,b,c". The report "a:bc" means that a considers b and c alive. */
function after(...rounds: readonly string[]): SentinelMembers {
  const members = new SentinelMembers(Array.from("abc", (host) => sentinel(host).address));
  for (const round of rounds) {
    members.learn(
      round.split(" ").map((report) => ({
        ...sentinel(report.charAt(0)),
        peers: report.includes(":") ? Array.from(report.slice(2), sentinel) : undefined,
      })),
    );
  }
  return members;
}

it.each([
  ["a single Sentinel adds but cannot remove", "d:g", "defg"],
  ["two Sentinels remove a dead one", "d:e e:d", "de"],
  ["a listed and a learned address may be a single Sentinel", "a: d:", "def"],
  ["Sentinels that deny the request remove none", "d e", "def"],
  ["Sentinels that were reset stay while they reply", "d: e: f:", "def"],
  ["a moved Sentinel loses its old address", "d:eF", "Fde"],
  ["a Sentinel that is reported at two addresses gets one", "d:eF e:df", "Fde"],
])("%s", (_, round, expected) => {
  const learned = after("a:def", round).all.slice(3);

  expect(learned.map(({ address }) => address.host).sort()).toEqual(Array.from(expected));
});

it("learns 16 Sentinels at most, and prefers those that are alive", () => {
  const members = after("a:defghijklmnopqrstuvwxy", "a:z");

  expect(members.size).toBe(16);
  expect(members.all).toContainEqual(sentinel("z"));
});

it("never needs a smaller majority than the URL does", () => {
  expect(after("a:d b:d").size).toBe(3);
});

it("counts an address once if the URL repeats it", () => {
  const members = new SentinelMembers(Array.from("aab", (host) => sentinel(host).address));

  expect(members.count(members.all)).toBe(2);
});
