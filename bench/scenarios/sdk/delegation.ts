import type { DelegatedLookups } from "../../load/processes/delegated-lookups.ts";
import { startRemote } from "../../load/remote.ts";
import { SETUP_NOTE, startSetup } from "../../load/setup.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { interleave, measure, rates, throughputFigures } from "../../runner/rounds.ts";
import type { Figure, Scenario, Target } from "../../runner/scenario.ts";
import { ratio } from "../../runner/statistics.ts";

type LookupMethod = Parameters<DelegatedLookups["run"]>[0];

export const scenario: Scenario = {
  title: "Delegation tokens",
  question: "How fast is a cached delegation token, compared with a session token and a JWT?",
  tables: [
    {
      heading: "Credential",
      rows: {
        "delegation token": "Delegation token, cache hit",
        "jose HS256": "JWT (HS256) with jose",
      },
      columns: { "Validations per second": "*", "CPU per validation": "*: CPU of service" },
    },
  ],
  async run(bench) {
    const [sessions, ms] = bench.quick ? [100, 50] : [1_000, 400];
    const { caller } = await startSetup(bench);
    const args = [caller("login"), caller("orders"), sessions].map((each) => JSON.stringify(each));
    const service = await startRemote<DelegatedLookups>(bench, "delegated-lookups", { args });
    await service.call("seed");
    function side(method: LookupMethod) {
      return () => measure({ service: service.child.pid }, () => service.call("run", method, ms));
    }
    const rounds = await interleave(bench, 9, {
      "session token": side("session token"),
      "delegation token": side("delegation token"),
      "session token with acceptDelegation": side("session token with acceptDelegation"),
      "jose HS256": side("jose HS256"),
      "jose EdDSA": side("jose EdDSA"),
    });
    function compare(other: LookupMethod, target: Target): Figure {
      const name = `Rate of cached delegation token, relative to ${other}`;
      return ratio(name, rates(rounds, "delegation token", other), target);
    }
    return {
      figures: [
        compare("session token", { atLeast: 0.8 }),
        compare("session token with acceptDelegation", {}),
        compare("jose HS256", { atLeast: 10 }),
        compare("jose EdDSA", { atLeast: 10 }),
        ...throughputFigures(rounds),
      ],
      notes: [
        `One process validates ${formatNumber(sessions)} sessions in turn, without a cache miss. Delegation tokens and JWTs name two services. Only a session token records activity. jose has its keys as \`CryptoKey\` objects, and 300 verifications in flight.`,
        SETUP_NOTE,
      ],
    };
  },
};
