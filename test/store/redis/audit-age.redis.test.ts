// Redis only: the age of audit entries if Redis's clock was ahead (R6).

import { PARTITION_COUNT } from "#server/session/partition.ts";
import { expect, inject, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { startHarness } from "./fixtures.ts";

const HOUR_MS = 3_600_000;

it("coatcheck audit --since counts by the clock of the entries, and not by the operator's", async () => {
  const { redis, keys, namespace } = await startHarness();
  const { address, api } = await deployment.startAuthority({
    redis: { url: inject("redisUrl"), namespace },
  });
  // This session must outlive the hour, because its expiry would add a recent entry.
  await api.create({ subject: "an hour ago", policy: "remember-me" });
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    await redis.hset(keys.head(partition), "now", Date.now() + HOUR_MS);
  }
  await api.create({ subject: "now" });

  const subjects = await eventually(async () => {
    const args = ["--json", "audit", "--since", "5m"];
    const { stdout } = await runCli(args, { COATCHECK_TARGET: address });
    const rows = JSON.parse(stdout) as readonly { readonly subject: string }[];
    return rows.length === 1 && rows.map(({ subject }) => subject);
  });

  expect(subjects).toEqual(["now"]);
});
