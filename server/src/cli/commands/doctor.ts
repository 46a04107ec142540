import type { Command } from "commander";

import { systemClock } from "../../base/clock.js";
import { inspectRedis } from "../../store/redis/doctor/inspect-redis.js";
import { CommandError, EXIT } from "../common/exit.js";
import { variableList } from "../common/help.js";
import type { Printer } from "../common/print.js";
import { REDIS_VARIABLES, withRedisSettings } from "../common/redis-settings.js";

/** Adds `doctor`, which connects directly to Redis and checks that it stores sessions safely. */
export function addDoctorCommand(program: Command, printer: () => Printer): void {
  program
    .command("doctor")
    .description(
      "check the Redis at COATCHECK_REDIS_URL for settings that could lose sessions or revocations",
    )
    .option("--strict", "also exit with code 1 if there are warnings")
    .addHelpText("after", variableList(REDIS_VARIABLES))
    .action(async (options: { readonly strict?: boolean }) => {
      const findings = await withRedisSettings(
        ({ url, credentials, namespace, noAudit, redisSafety }) =>
          inspectRedis({
            url,
            credentials,
            namespace,
            noAudit,
            ...redisSafety,
            clock: systemClock,
          }),
      );
      printer().list(
        ["level", "check", "detail"],
        findings.map(({ level, check, detail }) => ({ level, check, detail })),
      );
      const failing = findings.filter(
        ({ level }) => level === "refuse" || (level === "warn" && options.strict === true),
      );
      if (failing.length > 0) {
        const names = [...new Set(failing.map(({ check }) => check))];
        throw new CommandError(
          EXIT.failed,
          `Redis failed these checks: ${names.join(", ")}. See the findings for details.`,
        );
      }
    });
}
