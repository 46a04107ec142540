import { expect, it } from "vitest";

import { collectWarnings, openMigration } from "./shop.ts";

it("finds no session for a missing, empty or overlong id, like express-session's store", async () => {
  const { store, oldStore } = await openMigration();
  const warnings = collectWarnings();
  const ids = [undefined, null, false, "", "é".repeat(513)] as string[];

  for (const id of ids) {
    expect(
      await new Promise((resolve) => {
        oldStore.get(id, resolve);
      }),
    ).toBeNull();
    expect(await store.get(id)).toBeNull();
    await store.destroy(id);
  }
  expect(warnings).toEqual([]);
  for (const id of ids) await expect(store.set(id, {})).rejects.toThrow("without a valid id");
});

it("does not report a logout for an overlong id that genid may have returned", async () => {
  const id = "x".repeat(1_025);
  const { store } = await openMigration({ genid: () => id });
  collectWarnings();

  await expect(store.destroy(id)).rejects.toThrow("Invalid label");
});
