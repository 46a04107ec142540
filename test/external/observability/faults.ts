import { eventually } from "../../kit/time/eventually.ts";
import type { LoadedSystem } from "./deployment.ts";

/** A fault to inject. It lasts until the conditions of its alerts have been met. */
interface Fault {
  readonly title: string;
  readonly prepare?: (system: LoadedSystem) => unknown;
  readonly begin: (system: LoadedSystem) => unknown;
  readonly alerts: readonly string[];
  readonly end?: (system: LoadedSystem) => unknown;
  /** The alerts whose conditions must be met after the fault has ended. */
  readonly alertsAfter?: readonly string[];
}

export function listFaults(): readonly Fault[] {
  return [
    {
      title: "Redis hangs",
      begin: ({ redis }) => {
        redis.pause();
      },
      alerts: [
        "FeedOld",
        "NotReady",
        "ClientsInJeopardy",
        "StaleAnswers",
        "ValidationsUnavailable",
      ],
      end: ({ redis }) => {
        redis.resume();
      },
    },
    {
      title: "Redis is full",
      begin: ({ tellRedis }) => tellRedis("CONFIG", "SET", "maxmemory", "1mb"),
      alerts: ["RedisMemoryHigh", "RedisErrors"],
      end: ({ tellRedis }) => tellRedis("CONFIG", "SET", "maxmemory", "16mb"),
    },
    {
      title: "Redis restarts from an old file",
      prepare: async ({ issuer, tellRedis }) => {
        await tellRedis("SAVE");
        // Every client receives an event in every partition, which Redis then loses.
        await eventually(() =>
          issuer.revokeTenant({ clientId: "kiosk", propagation: "everywhere" }),
        );
      },
      begin: ({ redis }) => redis.kill(),
      alerts: ["StoreAway"],
      end: ({ redis }) => redis.start(),
      alertsAfter: ["Resets", "StoreWentBack"],
    },
    {
      title: "a stolen token",
      begin: async ({ issuer, retired }) => {
        await eventually(
          async () => {
            const rotation = await issuer.rotate(retired, { trigger: "periodic" });
            return rotation.kind === "invalid" && rotation.outcome === "revoked";
          },
          { intervalMs: 500 },
        );
        // This Redis has no replica, so the revocation cannot reach "replicated", which triggers
        // the PropagationShort alert.
        await eventually(() => issuer.revokeSubject("ada", { propagation: "replicated" }));
      },
      alerts: ["TokenReuse", "PropagationShort", "CertificateExpiring", "VoterMissing"],
    },
  ];
}
