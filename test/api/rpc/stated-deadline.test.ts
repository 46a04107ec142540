// The deadline that a write states on the authority's clock (P-139).

import {
  RevokeSessionRequest,
  SessionServiceService,
  UpdateSessionRequest,
} from "@coatcheck/proto";
import { CLOCK_METADATA_KEY } from "@coatcheck/proto/internal/write-deadlines";
import { Metadata } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { readFailure } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const HOUR_MS = 3_600_000;

async function start() {
  const intercept: Intercept = {};
  const { api } = await deployment.startAuthority({ createStore: wrappedStore(intercept) });
  const sessionId = (await api.create()).session?.sessionId ?? "";
  const { updateSession, revokeSession } = SessionServiceService;
  const update = UpdateSessionRequest.create({ sessionId, set: new Map([["cart", "1"]]) });
  const revoke = RevokeSessionRequest.create({ target: { $case: "sessionId", value: sessionId } });
  const calls = {
    update: [updateSession.path, updateSession.requestSerialize(update)],
    revoke: [revokeSession.path, revokeSession.requestSerialize(revoke)],
  } as const;
  /** Returns "OK" or the error's reason, and the clock reading in the response. */
  function send(name: keyof typeof calls, stated?: string) {
    const [path, request] = calls[name];
    const metadata = new Metadata();
    if (stated !== undefined) metadata.set(CLOCK_METADATA_KEY, stated);
    return new Promise<{ outcome: string; reading: string }>((resolve) => {
      let reading = "";
      api.client
        .makeUnaryRequest(path, unchanged, unchanged, request, metadata, (error) => {
          resolve({ outcome: error === null ? "OK" : readFailure(error).reason, reading });
        })
        .on("metadata", (headers: Metadata) => (reading = headers.get(CLOCK_METADATA_KEY).join()));
    });
  }
  async function readClock(): Promise<{ id: string; ms: number }> {
    const [id = "", ms] = (await send("update", "?")).reading.split("=");
    return { id, ms: Number(ms) };
  }
  return { intercept, send, readClock };
}

function unchanged(bytes: Buffer): Buffer {
  return bytes;
}

describe("a stated deadline", () => {
  it("counts on this instance's clock, or else on the latest of the others", async () => {
    const { send, readClock } = await start();
    const { id, ms } = await readClock();
    const later = ms + HOUR_MS;

    for (const [stated, outcome] of [
      [`${id}=${ms}`, "NOT_STARTED"],
      [`other=${later},${id}=${ms}`, "NOT_STARTED"],
      [`other=${ms},${id}=${later}`, "OK"],
      [`other=${ms}`, "NOT_STARTED"],
      [`other=${ms},third=${later}`, "OK"],
    ]) {
      expect(await send("update", stated), stated).toMatchObject({ outcome });
    }
  });

  it("is ignored if it is malformed", async () => {
    const { send } = await start();
    for (const stated of ["", "a=", "=1", "a=-1", "a=1e3", "a=1=2", ",".repeat(100)])
      expect(await send("update", stated), stated).toMatchObject({ outcome: "OK" });
  });

  it("is ignored in a revocation", async () => {
    const { send, readClock } = await start();
    const { id, ms } = await readClock();
    expect(await send("revoke", `${id}=${ms}`)).toMatchObject({ outcome: "OK" });
  });

  it("can pass while the write waits for another change to its session", async () => {
    const { send, readClock, intercept } = await start();
    const { id, ms } = await readClock();
    const isBlocked = Promise.withResolvers<undefined>();
    const release = Promise.withResolvers<undefined>();
    intercept.before = () => {
      isBlocked.resolve(undefined);
      return release.promise;
    };
    const first = send("update");
    await isBlocked.promise;

    const second = send("update", `${id}=${ms + 200}`);
    await eventually(() => performance.timeOrigin + performance.now() > ms + 200);
    release.resolve(undefined);

    expect(await first).toEqual({ outcome: "OK", reading: "" });
    expect(await second).toMatchObject({ outcome: "NOT_STARTED" });
  });
});
