import { afterAll } from "vitest";

import { storeUnderTest } from "../../kit/store/wrapped-store.js";

/** Makes the tests that this file imports from test/api/rpc use another store, until the file ends. */
export function useStore(create: typeof storeUnderTest.create): void {
  const original = storeUnderTest.create;
  storeUnderTest.create = create;
  afterAll(() => {
    storeUnderTest.create = original;
  });
}
