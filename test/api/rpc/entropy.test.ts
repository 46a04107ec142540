import { systemRandomness } from "#client/base/random.ts";
import { parseToken } from "#server/session/token.ts";
import { RotationTrigger } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.ts";
import { wrappedStore } from "../../kit/store/wrapped-store.ts";

const ALPHABET = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/**
 * Counts the bits that are 1 in some samples and 0 in others. With 64 random samples of 256 bits,
 * the chance that any bit is constant is one in 2^55.
 */
export function changingBits(samples: readonly Buffer[]): number {
  const [first = Buffer.alloc(0)] = samples;
  let count = 0;
  for (let index = 0; index < first.length * 8; index += 1) {
    const bits = new Set(samples.map((sample) => ((sample[index >> 3] ?? 0) >> (index & 7)) & 1));
    if (bits.size === 2) count += 1;
  }
  return count;
}

/** Reads the 43 base62 characters of a token's secret back as its 32 bytes. */
export function secretBytes(secret: string): Buffer {
  let value = 0n;
  for (const character of secret) value = value * 62n + BigInt(ALPHABET.indexOf(character));
  return Buffer.from(value.toString(16).padStart(64, "0"), "hex");
}

// Secrets have their documented entropy (S-01). A generator that fills 8 of 32 bytes makes tokens
// that look right but can be guessed, so each bit must occur both set and clear.

const SAMPLES = 64;
/** Bytes of the nonce of a creation, and of a rotation. */
const CREATION_NONCE = 32;
const ROTATION_NONCE = 16;

let storeInputs: { nonce: string; eventId: string }[] = [];

const { api } = await suiteDeployment().startAuthority({
  createStore: wrappedStore({
    before: (_method, command) => {
      const { nonce = "", eventId = "" } = command as { nonce?: string; eventId?: string };
      storeInputs.push({ nonce, eventId });
    },
  }),
  policies: { default: { maxSessionsPerSubject: 0, recoveryWindowMs: 60_000 } },
  limits: { createsPerSubjectMax: 0 },
});

describe("the random parts (S-01)", () => {
  it("of a creation: 256 bits of token, of recovery token and of nonce", async () => {
    const results = await sample(() => api.create({ subject: "alice" }));

    expect(changingBits(results.map(({ token }) => sessionSecret(token)))).toBe(256);
    expect(changingBits(results.map(({ recoveryToken }) => recoverySecret(recoveryToken)))).toBe(
      256,
    );
    expectNonces(CREATION_NONCE);
    expectCharacters(storeInputs.map(({ eventId }) => eventId));
    // The first two characters encode the subject's partition.
    expectCharacters(results.map(({ session }) => session?.sessionId.slice(2) ?? ""));
  });

  it("of an idempotent creation: a nonce in addition to the caller's secret", async () => {
    const retrySecret = systemRandomness.secret();

    const results = await sample((index) =>
      api.create({ subject: "bob", requestId: `request ${index}`, retrySecret }),
    );

    expectNonces(CREATION_NONCE);
    expect(changingBits(results.map(({ token }) => sessionSecret(token)))).toBe(256);
  });

  it("of a rotation: a nonce in addition to the presented secret", async () => {
    const { token } = await api.create({ subject: "carol" });
    let presented = token;

    const results = await sample(async () => {
      const rotated = await api.rotate({ token: presented, trigger: RotationTrigger.LOGIN });
      presented = rotated.token;
      return rotated;
    });

    expect(changingBits(results.map((rotated) => sessionSecret(rotated.token)))).toBe(256);
    expectNonces(ROTATION_NONCE);
    expectCharacters(storeInputs.map(({ eventId }) => eventId));
  });

  it("of a login: the nonce and a new session id", async () => {
    const results = await sample(async () => {
      const anonymous = await api.create({ subject: "" });
      storeInputs = [];
      const { token, session } = await api.rotate({
        token: anonymous.token,
        trigger: RotationTrigger.LOGIN,
        bindSubject: "dave",
      });
      return { token, session, nonce: storeInputs.find(({ nonce }) => nonce !== "")?.nonce ?? "" };
    });

    expect(changingBits(results.map(({ token }) => sessionSecret(token)))).toBe(256);
    expect(changingBits(results.map(({ nonce }) => Buffer.from(nonce, "hex")))).toBe(
      ROTATION_NONCE * 8,
    );
    expectCharacters(results.map(({ session }) => session?.sessionId.slice(2) ?? ""));
  });

  it("of the SDK: 256 bits of secret, and request ids that differ", () => {
    const secrets = Array.from({ length: SAMPLES }, () => systemRandomness.secret());
    const requestIds = Array.from({ length: SAMPLES }, () => systemRandomness.requestId());

    expect(changingBits(secrets)).toBe(256);
    expect(secrets.every((secret) => secret.length === 32)).toBe(true);
    // A version 4 UUID has 6 fixed bits out of 128.
    expect(changingBits(requestIds.map((id) => Buffer.from(id.replaceAll("-", ""), "hex")))).toBe(
      122,
    );
  });
});

/** Resets `storeInputs`, and repeats a call often enough for every random bit to change. */
async function sample<T>(call: (index: number) => Promise<T>): Promise<T[]> {
  storeInputs = [];
  const results: T[] = [];
  for (let index = 0; index < SAMPLES; index += 1) results.push(await call(index));
  return results;
}

function sessionSecret(token: string): Buffer {
  return secretBytes(parseToken(token)?.secret ?? "");
}

function recoverySecret(token: string): Buffer {
  // `ccr1_`, the session id, 43 characters of secret, 6 of checksum.
  return secretBytes(
    /^ccr1_[0-9A-Za-z]{24}([0-9A-Za-z]{43})[0-9A-Za-z]{6}$/.exec(token)?.[1] ?? "",
  );
}

function expectNonces(bytes: number): void {
  const nonces = storeInputs.filter(({ nonce }) => nonce !== "").map(({ nonce }) => nonce);
  expect(nonces).toHaveLength(SAMPLES);
  expect(nonces.every((nonce) => nonce.length === bytes * 2)).toBe(true);
  expect(changingBits(nonces.map((nonce) => Buffer.from(nonce, "hex")))).toBe(bytes * 8);
}

/** Expects 22 base62 characters (131 bits) that vary at every position. */
function expectCharacters(texts: readonly string[]): void {
  expect(texts.length).toBeGreaterThanOrEqual(SAMPLES);
  expect(texts.every((text) => /^[0-9A-Za-z]{22}$/.test(text))).toBe(true);
  for (let position = 0; position < 22; position += 1) {
    // 64 draws of 62 show 40 of them on average; fewer than 20 is no accident.
    expect(new Set(texts.map((text) => text[position])).size).toBeGreaterThanOrEqual(20);
  }
}
