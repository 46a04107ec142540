import { installLibraries } from "../../compare/apps.ts";
import type { Lookups } from "../../load/processes/lookups.ts";
import { startRemote } from "../../load/remote.ts";
import { MAX_STALENESS_ENV } from "../../load/sdk.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { interleave, measure, rates, throughputFigures } from "../../runner/rounds.ts";
import type { Figure, Scenario, Target } from "../../runner/scenario.ts";
import { startAuthority, startRedis } from "../../runner/servers.ts";
import { ratio } from "../../runner/statistics.ts";

type LookupMethod = Parameters<Lookups["run"]>[0];

export const scenario: Scenario = {
  title: "Cache hits",
  question:
    "How fast is a validation from the SDK's cache, compared with other ways to check a session?",
  tables: [
    {
      heading: "Lookup",
      rows: {
        validate: "Coatcheck `validate`, cache hit",
        peek: "Coatcheck `peek` (synchronous)",
        "SHA-256 + Map.get": "Baseline: SHA-256 and `Map.get` only",
        "node-redis cache": "node-redis client-side cache",
        "ioredis GET + PEXPIRE": "Redis `GET` and `PEXPIRE` with ioredis",
        "jose EdDSA": "JWT verification (EdDSA) with jose",
      },
      columns: {
        "Lookups per second": "*",
        "CPU per lookup": "*: CPU of service",
      },
      chart: "Session lookups per second in one Node process",
    },
  ],
  async run(bench) {
    installLibraries();
    const [sessions, ms] = bench.quick ? [100, 50] : [1_000, 400];
    const redis = await startRedis(bench);
    const { address } = await startAuthority(bench, redis, { env: MAX_STALENESS_ENV });
    const args = [address, redis.url, String(sessions)];
    const service = await startRemote<Lookups>(bench, "lookups", { args });
    function side(method: LookupMethod, others = {}) {
      const processes = { service: service.child.pid, ...others };
      return () => measure(processes, () => service.call("run", method, ms));
    }
    const rounds = await interleave(bench, 9, {
      validate: side("validate"),
      "SHA-256 + Map.get": side("SHA-256 + Map.get"),
      peek: side("peek"),
      "createHash + Map.get": side("createHash + Map.get"),
      "jose EdDSA": side("jose EdDSA"),
      "node-redis cache": side("node-redis cache"),
      "ioredis GET + PEXPIRE": side("ioredis GET + PEXPIRE", { Redis: redis.pid }),
    });
    function compare(ours: LookupMethod, other: LookupMethod, target?: Target): Figure {
      const name = `Rate of cached ${ours}, relative to ${other}`;
      return ratio(name, rates(rounds, ours, other), target);
    }
    return {
      figures: [
        compare("validate", "SHA-256 + Map.get", {}),
        compare("peek", "SHA-256 + Map.get", {}),
        compare("peek", "jose EdDSA", {}),
        compare("peek", "createHash + Map.get"),
        compare("peek", "node-redis cache", {}),
        compare("validate", "ioredis GET + PEXPIRE", {}),
        ...throughputFigures(rounds),
      ],
      notes: [
        `One process looks up ${formatNumber(sessions)} sessions in turn. Every lookup returned the right subject, and neither cache had a miss. The baseline hashes the token with \`crypto.hash\`, Node's fastest method, and reads a \`Map\`. The other libraries store the session as JSON and parse it. jose and ioredis (with auto-pipelining) have 300 lookups in flight.`,
      ],
    };
  },
};
