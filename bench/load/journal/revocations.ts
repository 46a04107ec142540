import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";

import type { Token } from "@coatcheck/client";

import { createTestClient } from "../../../test/kit/clients/sdk.js";
import { startAuthorityProcess } from "../../../test/kit/deployment/authority-process.js";
import { eventually } from "../../../test/kit/time/eventually.js";
import { median } from "../store.js";
import { forEach, withSite } from "./site.js";

const ROUNDS = 5;
const WARM_UP = 2_000;
const SERIAL = 500;
const CONCURRENT = 5_000;
const CONCURRENCY = 50;

interface Figures {
  /** The median time of one revocation at a time, in ms. */
  readonly latencyMs: number;
  readonly perSecond: number;
  readonly bytesPerEvent: number;
}

/** Compares revocations through the SDK with and without a journal, in alternating rounds. */
export async function measureRevocations(): Promise<void> {
  const without: Figures[] = [];
  const journaled: Figures[] = [];
  for (let round = 0; round < ROUNDS; round += 1) {
    without.push(await measure(false));
    journaled.push(await measure(true));
  }
  for (const figure of ["latencyMs", "perSecond"] as const) {
    const [off, on] = [without, journaled].map((all) => median(all.map((each) => each[figure])));
    const ratio = (on ?? NaN) / (off ?? NaN);
    console.log(
      `${figure}: ${off?.toFixed(2)} without a journal, ${on?.toFixed(2)} with one ` +
        `(${ratio.toFixed(2)}×)`,
    );
  }
  console.log(`bytes per event: ${median(journaled.map((each) => each.bytesPerEvent)).toFixed(0)}`);
}

async function measure(hasJournal: boolean): Promise<Figures> {
  return await withSite(async (redis, folder) => {
    const env = hasJournal ? { COATCHECK_JOURNAL_DIR: folder } : {};
    const { child, address } = await startAuthorityProcess({
      redisUrl: redis.url,
      namespace: "cc:",
      env,
    });
    const service = createTestClient(address, { deadlineMs: 30_000 });
    try {
      await eventually(() => service.create({ subject: "probe" }));
      const tokens: Token[] = [];
      const subjects = Array.from({ length: WARM_UP + SERIAL + CONCURRENT }, (_, n) => `user-${n}`);
      await forEach(subjects, CONCURRENCY, async (subject) => {
        tokens.push((await service.create({ subject })).token);
      });
      await forEach(tokens.splice(0, WARM_UP), CONCURRENCY, (token) => service.revoke({ token }));
      const times: number[] = [];
      await forEach(tokens.splice(0, SERIAL), 1, async (token) => {
        const sentAtMs = performance.now();
        await service.revoke({ token });
        times.push(performance.now() - sentAtMs);
      });
      const startedAtMs = performance.now();
      await forEach(tokens, CONCURRENCY, (token) => service.revoke({ token }));
      const perSecond = (1_000 * CONCURRENT) / (performance.now() - startedAtMs);
      const sizes = readdirSync(folder).map((name) => statSync(join(folder, name)).size);
      const bytesPerEvent = sizes.reduce((sum, size) => sum + size, 0) / subjects.length;
      return { latencyMs: median(times), perSecond, bytesPerEvent };
    } finally {
      await service.close();
      await child.kill();
    }
  });
}
