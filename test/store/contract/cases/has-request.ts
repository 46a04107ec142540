import { PARTITION_COUNT } from "#server/session/partition.ts";
import { describe, expect } from "vitest";

import { type ContractCase, PARTITION, request } from "../world.ts";

const LOGIN = request("login");

export function describeHasRequest(test: ContractCase): void {
  describe("looking up an idempotency record", () => {
    test("an idempotency record is found only under its own key and partition", async (world) => {
      const { sessions } = world.store;
      await world.create({ request: LOGIN });

      expect(await sessions.hasRequest(PARTITION, LOGIN.key)).toBe(true);
      expect(await sessions.hasRequest(PARTITION, request("other").key)).toBe(false);
      expect(await sessions.hasRequest((PARTITION + 1) % PARTITION_COUNT, LOGIN.key)).toBe(false);
    });

    test("an idempotency record is found for ten minutes, even after its session is revoked", async (world) => {
      await world.revoke(await world.create({ request: LOGIN }));

      await world.setTime(599_999);
      expect(await world.store.sessions.hasRequest(PARTITION, LOGIN.key)).toBe(true);
      await world.setTime(600_000);
      expect(await world.store.sessions.hasRequest(PARTITION, LOGIN.key)).toBe(false);
    });

    test("looking up an idempotency record appends no event and does not consume the key", async (world) => {
      await world.store.sessions.hasRequest(PARTITION, LOGIN.key);

      expect(await world.events()).toEqual([]);
      expect(await world.tryCreate({ request: LOGIN })).toMatchObject({ repeated: false });
    });
  });
}
