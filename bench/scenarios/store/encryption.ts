import {
  type KeyedAuthority,
  startKeyedAuthority,
} from "../../../test/kit/deployment/keyed-authority.js";
import { attributesOf, median, printRow, withOwnRedis } from "../../load/store.js";

/*
 * Measures what encryption adds to a call: two authorities on one Redis, one with a key, are called
 * in turn, so that other work on the machine meets both alike.
 */

const WARM_UP = 100;
const ROUNDS = 300;
const BATCH = 32;

/** Takes a session through its calls, and returns the ms of each. */
async function timeCalls({ api }: KeyedAuthority, subject: string, bytes: number) {
  const times: number[] = [];
  async function timed<Answer>(call: () => Promise<Answer>): Promise<Answer> {
    const startMs = performance.now();
    const answer = await call();
    times.push(performance.now() - startMs);
    return answer;
  }
  const { token, session } = await timed(() =>
    api.create({ subject, attributes: attributesOf(bytes) }),
  );
  await timed(() => api.validate(token));
  await timed(() => api.batch(Array.from({ length: BATCH }, () => ({ token }))));
  await timed(() =>
    api.update({ sessionId: session?.sessionId ?? "", set: attributesOf(bytes, "y") }),
  );
  return times;
}

await withOwnRedis(async ({ createStore }) => {
  const plain = await startKeyedAuthority({ ids: [] }, { createStore });
  const keyed = await startKeyedAuthority({ ids: ["a"], write: "a" }, { createStore });
  try {
    printRow("median, µs", "plain", "encrypted", "ratio");
    for (const bytes of [200, 8_192]) {
      const rounds: (readonly number[][])[] = [];
      for (let round = 0; round < WARM_UP + ROUNDS; round += 1) {
        const subject = `${bytes}/${round}`;
        rounds.push([
          await timeCalls(plain, `p${subject}`, bytes),
          await timeCalls(keyed, `k${subject}`, bytes),
        ]);
      }
      for (const [call, name] of ["create", "validate", `batch of ${BATCH}`, "update"].entries()) {
        const [without = NaN, withKey = NaN] = [0, 1].map((side) =>
          Math.round(
            1_000 * median(rounds.slice(WARM_UP).map((round) => round[side]?.[call] ?? NaN)),
          ),
        );
        printRow(`${name}, ${bytes} B`, without, withKey, (withKey / without).toFixed(2));
      }
    }
  } finally {
    await plain.close();
    await keyed.close();
  }
});
