import type { FleetReport, ServiceFleet } from "../../kit/services/service-fleet.ts";
import type { Finding } from "./findings.ts";

/** How long the last revocations may take to arrive. A Sync delivers those that a stream lost. */
const DELIVERY_TIMEOUT_MS = 60_000;

/**
 * Stops the load, and reports failed calls, wrong results, lost log positions and missed
 * revocations. Every service must have started before the first revocation.
 */
export async function findLosses(fleets: readonly ServiceFleet[]): Promise<readonly Finding[]> {
  await Promise.all(fleets.map(async (services) => await services.endLoad()));
  const revoked = total(fleets, "revoked");
  await Promise.all(
    fleets.map(async (services) => {
      // A timeout is reported below as missed revocations.
      const received = services.until(
        ({ receivedMin }) => receivedMin >= revoked,
        DELIVERY_TIMEOUT_MS,
      );
      await received.catch(() => undefined);
    }),
  );
  const receivedMin = Math.min(...fleets.map(({ latest }) => latest.receivedMin));
  const receivedMax = Math.max(...fleets.map(({ latest }) => latest.receivedMax));
  const [invalid, unavailable] = [total(fleets, "invalid"), total(fleets, "unavailable")];
  const failures = fleets.flatMap(({ latest }) => Object.entries(latest.failures));
  const resets = total(fleets, "resets");
  return [
    {
      name: "revocations",
      value: `${String(revoked)}; the services received ${String(receivedMin)} to ${String(receivedMax)} each`,
      isWithin: revoked > 0 && receivedMin === revoked && receivedMax === revoked,
    },
    { name: "resets", value: String(resets), isWithin: resets === 0 },
    {
      name: "validations",
      value:
        `${String(total(fleets, "valid"))} valid, ${String(total(fleets, "hits"))} of them from the cache; ` +
        `${String(invalid)} invalid, ${String(unavailable)} unavailable`,
      isWithin: total(fleets, "valid") > 0 && invalid + unavailable === 0,
    },
    {
      name: "failed logins",
      value:
        failures.length === 0
          ? "none"
          : failures.map(([reason, count]) => `${String(count)} × ${reason}`).join("; "),
      isWithin: failures.length === 0,
    },
  ];
}

export function total(
  fleets: readonly ServiceFleet[],
  name: {
    [K in keyof FleetReport]: FleetReport[K] extends number ? K : never;
  }[keyof FleetReport],
): number {
  return fleets.reduce((sum, { latest }) => sum + latest[name], 0);
}
