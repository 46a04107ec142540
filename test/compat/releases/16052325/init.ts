// Scripts and service units refer to the files of `coatcheck init` by name.

import { readdirSync } from "node:fs";
import { join } from "node:path";

import { expect } from "vitest";

import type { Instance } from "../../support/deployment.ts";
import type { Steps } from "../../support/fixture.ts";

const SETUPS = [
  "--tenant acme --ports 7443",
  "--tenant acme --ports 7443 --load-test",
  "--voters",
  "--sentinel",
  "--addresses 127.0.0.2,127.0.0.3,127.0.0.4 --redis-ports 7001,7002,7003 --sentinel-ports 27001,27002,27003",
  "--redis-tls --host auth.internal --addresses auth-1.internal,auth-2.internal,auth-3.internal",
];

export const INIT_STEPS: Steps = Object.fromEntries(
  SETUPS.map((flags, index) => [
    `coatcheck init ${flags}`,
    async ({ folder, phase, run }: Instance) => {
      const target = join(folder, `setup-${index}-${phase}`);
      await run(["init", target, ...flags.split(" ")]);
      const names = readdirSync(target, { recursive: true, encoding: "utf8" });
      expect(names.filter((name) => name.endsWith(".env"))).not.toEqual([]);
      return Object.fromEntries(names.map((name) => [name, "written"]));
    },
  ]),
);
