import * as fc from "fast-check";
import { beforeEach } from "vitest";

import { seedSdks } from "./sdk-randomness.ts";
import { SEED } from "./seed.ts";

// By default fast-check draws about ten elements, however large `maxLength` is.
fc.configureGlobal({ seed: SEED, defaultSizeToMaxWhenMaxSpecified: true });

// The first call is for the clients that a file opens before its tests.
seedSdks(SEED);
beforeEach(() => {
  seedSdks(SEED);
});
