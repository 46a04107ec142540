// Redis only: a malformed token causes no store work (S-03, B-09).

import {
  RevokeSessionRequest,
  RevokeSessionResponse,
  RotateSessionRequest,
  RotateSessionResponse,
  RotationTrigger,
  ValidateSessionRequest,
  ValidateSessionResponse,
  ValidationOutcome,
} from "@coatcheck/proto";
import type { Redis } from "ioredis";
import { beforeEach, describe, expect, it } from "vitest";

import type { SessionApi } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { SEED } from "../../kit/random/seed.ts";
import { drawBytes, seededRandom } from "../../kit/random/seeded-random.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";

const TOKENS = 10_000;
const AT_ONCE = 200;
const random = seededRandom(SEED);

/** A unary method with a raw request, so that a token can be invalid UTF-8. */
interface Method {
  readonly path: string;
  /** The encoded request without its token field. */
  readonly rest: Uint8Array;
  /** The tag of the token's field: its number and the wire type of bytes. */
  readonly tag: number;
  readonly isRefused: (response: Buffer) => boolean;
}

const METHODS: readonly Method[] = [
  {
    path: "ValidateSession",
    rest: ValidateSessionRequest.encode(
      ValidateSessionRequest.create({ tenantId: "acme" }),
    ).finish(),
    tag: tagOf(ValidateSessionRequest.encode(ValidateSessionRequest.create({ token: "x" }))),
    isRefused: (bytes) =>
      ValidateSessionResponse.decode(bytes).outcome === ValidationOutcome.MALFORMED,
  },
  {
    path: "RotateSession",
    rest: RotateSessionRequest.encode(
      RotateSessionRequest.create({ trigger: RotationTrigger.LOGIN, requestId: "r" }),
    ).finish(),
    tag: tagOf(RotateSessionRequest.encode(RotateSessionRequest.create({ token: "x" }))),
    isRefused: (bytes) =>
      RotateSessionResponse.decode(bytes).outcome === ValidationOutcome.MALFORMED,
  },
  {
    path: "RevokeSession",
    rest: RevokeSessionRequest.encode(RevokeSessionRequest.create({ requestId: "r" })).finish(),
    tag: tagOf(
      RevokeSessionRequest.encode(
        RevokeSessionRequest.create({ target: { $case: "token", value: "x" } }),
      ),
    ),
    isRefused: (bytes) => !RevokeSessionResponse.decode(bytes).found,
  },
];

describe("10,000 random byte strings for a token", () => {
  let observer: Redis;
  let api: SessionApi;

  // An instance probes for Redis replicas after a real minute, so each test starts its own.
  beforeEach(async () => {
    const { url, admin } = await deployment.startRedis();
    observer = admin;
    ({ api } = await deployment.startAuthority({
      // The manual clock keeps the store from checking Redis again after a minute.
      redis: { url, clock: new ManualClock(), reapIntervalMs: 0, pubSub: false },
      // The log tail would poll Redis ten times a second, and hide the cost of the calls.
      watch: { pullIntervalMs: 600_000 },
    }));
  });

  it.each(METHODS)("run no command in Redis and change nothing ($path)", async (method) => {
    const { token, session } = await api.create();
    const before = await commandsRun(observer);
    const head = await dataOf(observer);
    let refused = 0;

    for (let sent = 0; sent < TOKENS; sent += AT_ONCE) {
      const answers = await Promise.all(
        Array.from({ length: AT_ONCE }, async () => await send(method, randomToken(token))),
      );
      refused += answers.filter(method.isRefused).length;
    }

    expect(refused).toBe(TOKENS);
    expect(await commandsRun(observer)).toEqual(before);
    expect(await dataOf(observer)).toEqual(head);
    const valid = await api.validate(token);
    expect(valid.session?.sessionId).toBe(session?.sessionId);
    // As a control, a well-formed token does run a command.
    expect(await commandsRun(observer)).not.toEqual(before);
  });

  async function send({ path, rest, tag }: Method, token: Buffer): Promise<Buffer> {
    const request = Buffer.concat([rest, Buffer.from([tag]), varint(token.length), token]);
    return await new Promise((resolve, reject) => {
      api.client.makeUnaryRequest(
        `/coatcheck.v1.SessionService/${path}`,
        (bytes: Buffer) => bytes,
        (bytes: Buffer) => bytes,
        request,
        (error, response) => {
          if (error !== null || response === undefined) reject(error ?? new Error("No response"));
          else resolve(response);
        },
      );
    });
  }
});

/** Returns the call counts of scripts and data commands, without the test's own commands. */
async function commandsRun(redis: Redis): Promise<readonly string[]> {
  const stats = await redis.info("commandstats");
  return stats
    .split(/\r?\n/)
    .filter((line) => line.startsWith("cmdstat_"))
    .map((line) => line.slice("cmdstat_".length).replace(/,.*/, ""))
    .filter((line) => !/^(info|ping|dump|keys|client\|\w+|hello|select):/.test(line))
    .sort();
}

/** Dumps every key. */
async function dataOf(redis: Redis): Promise<readonly string[]> {
  const keys = (await redis.keys("*")).sort();
  const dumps = await Promise.all(keys.map(async (key) => await redis.dumpBuffer(key)));
  return keys.map((key, index) => `${key} ${String(dumps[index]?.toString("base64"))}`);
}

/** Returns random bytes of any length, or a corrupted copy of a valid token. */
function randomToken(token: string): Buffer {
  const [kind = 0, length = 0, at = 0, value = 0] = drawBytes(random, 4);
  const good = Buffer.from(token);
  switch (kind % 4) {
    case 0:
      return drawBytes(random, length);
    case 1:
      return drawBytes(random, good.length);
    case 2:
      return good.subarray(0, at % good.length);
    default: {
      const offset = at % good.length;
      const other = value === good[offset] ? value ^ 1 : value;
      return Buffer.concat([good.subarray(0, offset), Buffer.of(other), good.subarray(offset + 1)]);
    }
  }
}

/** The first byte of a message that has one field. */
function tagOf(writer: { finish(): Uint8Array }): number {
  return writer.finish()[0] ?? 0;
}

/** Encodes a length of at most 16,383 as a Protobuf varint. */
function varint(length: number): Buffer {
  return length < 128 ? Buffer.of(length) : Buffer.of((length & 0x7f) | 0x80, length >> 7);
}
