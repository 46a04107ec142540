import fc from "fast-check";

import { SEED } from "./seed.js";

// By default fast-check draws about ten elements, however large `maxLength` is.
fc.configureGlobal({ seed: SEED, defaultSizeToMaxWhenMaxSpecified: true });
