import type { Finding } from "../../kit/scenario.js";
import type { FleetReport, ServiceFleet } from "../../kit/services/service-fleet.js";

/** The time for which the last revocations may be on their way, in ms. A Sync brings what a stream lost. */
const HEARING_MS = 60_000;

/**
 * Ends the load and says if anything was lost: a call, an answer, a position or a revocation. Every
 * service has to have been there before the first revocation.
 */
export async function findLosses(all: readonly ServiceFleet[]): Promise<readonly Finding[]> {
  await Promise.all(all.map(async (services) => await services.endLoad()));
  const revoked = total(all, "revoked");
  await Promise.all(
    all.map(async (services) => {
      // Those that never hear of one are counted below.
      const heard = services.until(
        ({ receivedMin: heardLeast }) => heardLeast >= revoked,
        HEARING_MS,
      );
      await heard.catch(() => undefined);
    }),
  );
  const heardLeast = Math.min(...all.map(({ latest: now }) => now.receivedMin));
  const heardMost = Math.max(...all.map(({ latest: now }) => now.receivedMax));
  const [invalid, unavailable] = [total(all, "invalid"), total(all, "unavailable")];
  const failures = all.flatMap(({ latest: now }) => Object.entries(now.failures));
  const resets = total(all, "resets");
  return [
    {
      name: "revocations",
      value: `${String(revoked)}; the services heard of ${String(heardLeast)} to ${String(heardMost)} each`,
      isWithin: revoked > 0 && heardLeast === revoked && heardMost === revoked,
    },
    { name: "resets", value: String(resets), isWithin: resets === 0 },
    {
      name: "validations",
      value:
        `${String(total(all, "valid"))} valid, ${String(total(all, "hits"))} of them from memory; ` +
        `${String(invalid)} invalid, ${String(unavailable)} unavailable`,
      isWithin: total(all, "valid") > 0 && invalid + unavailable === 0,
    },
    {
      name: "failed logins",
      value:
        failures.length === 0
          ? "none"
          : failures.map(([why, count]) => `${String(count)} × ${why}`).join("; "),
      isWithin: failures.length === 0,
    },
  ];
}

/** Adds up what all services say now. */
export function total(
  all: readonly ServiceFleet[],
  name: {
    [K in keyof FleetReport]: FleetReport[K] extends number ? K : never;
  }[keyof FleetReport],
): number {
  return all.reduce((sum, { latest: now }) => sum + now[name], 0);
}
