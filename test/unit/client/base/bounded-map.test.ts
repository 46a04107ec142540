import { BoundedMap } from "#client/base/bounded-map.ts";
import * as fc from "fast-check";
import { expect, it } from "vitest";

const step = fc.tuple(
  fc.constantFrom("set", "set", "set", "set", "set", "refresh", "delete", "clear", "evictOldest"),
  fc.nat(12),
);

it("evicts the keys in the order in which they were last set or refreshed", async () => {
  await fc.assert(
    fc.property(fc.nat(4), fc.array(step, { maxLength: 200, size: "max" }), (capacity, steps) => {
      const evicted: number[] = [];
      const map = new BoundedMap<number, number>(capacity, (_value, key) => evicted.push(key));
      let order: number[] = [];
      const expected: number[] = [];

      for (const [method, key] of steps) {
        map[method](key, key);
        if (method === "evictOldest") {
          expected.push(...order.splice(0, 1));
          continue;
        }
        const stays = method === "set" || (method === "refresh" && order.includes(key));
        order = order.filter((each) => each !== key && method !== "clear");
        if (stays) order.push(key);
        expected.push(...order.splice(0, Math.max(0, order.length - capacity)));
      }

      expect({ evicted, kept: [...map.values()] }).toEqual({ evicted: expected, kept: order });
    }),
  );
});
