import { callersSection, newServiceKey } from "../../../test/kit/deployment/callers.js";
import { compareInstances, ghzFigures } from "../../load/ghz-rounds.js";
import { startInstance } from "../../load/instance.js";
import { rates, serverTimes } from "../../runner/rounds.js";
import type { Scenario } from "../../runner/scenario.js";
import { deploymentOf } from "../../runner/servers.js";
import { ratio } from "../../runner/statistics.js";

export const scenario: Scenario = {
  title: "Authentication and TLS",
  question: "How much do service keys and TLS slow down validation?",
  tables: [],
  async run(bench) {
    const withoutAuth = await startInstance(bench);
    const { redis } = withoutAuth;
    const key = newServiceKey();
    const others = Array.from({ length: 19 }, newServiceKey);
    const config = callersSection(
      [...others, key].map((each, at) => ({
        name: `service-${at}`,
        roles: ["validator", "auditor"],
        tenants: "*",
        key: each,
      })),
    );
    const ca = deploymentOf(bench).certificateAuthority();
    const { certPath, keyPath } = ca.issue({ names: "DNS:localhost" });
    const env = { COATCHECK_TLS_CERT: certPath, COATCHECK_TLS_KEY: keyPath };
    const withKeys = await startInstance(bench, { name: "keys", redis, config });
    const withTls = await startInstance(bench, { name: "tls", redis, config, env, ca: ca.path });
    for (const { connection } of [withKeys, withTls])
      connection.metadata.set("authorization", `Bearer ${key}`);

    const rounds = await compareInstances(bench, redis, {
      keys: withKeys,
      without: withoutAuth,
      "keys and TLS": withTls,
    });
    return {
      figures: [
        ratio(
          "Validation rate with service keys, relative to no authentication",
          rates(rounds, "keys", "without"),
          {},
        ),
        ratio(
          "Authority CPU with service keys, relative to no authentication",
          serverTimes(rounds, "keys", "without"),
        ),
        ratio(
          "Validation rate with service keys and TLS, relative to neither",
          rates(rounds, "keys and TLS", "without"),
          {},
        ),
        ...ghzFigures(rounds),
      ],
      notes: [
        `ghz authenticates as the last of ${others.length + 1} configured callers. Configuring callers also enables the per-caller limits, so their cost is included.`,
      ],
    };
  },
};
