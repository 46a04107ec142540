import { AdminServiceClient, SetIncidentModeRequest } from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";

import { pick } from "../../../kit/random/seeded-random.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { L_MS, type SystemUnderTest } from "../deployment/deployment.ts";
import type { Fault } from "./fault.ts";

/** Longer than the fault lasts. */
const LASTS_S = 60;

type IncidentSettings = Partial<Pick<SetIncidentModeRequest, "maxStaleness" | "stopCaching">>;

/** Sets incident mode for `seconds`; 0 ends it. Returns true for `eventually`. */
async function setIncident(
  port: number,
  seconds: number,
  settings: IncidentSettings = {},
): Promise<true> {
  const admin = new AdminServiceClient(`127.0.0.1:${String(port)}`, credentials.createInsecure());
  const lasts = { seconds: BigInt(seconds), nanos: 0 };
  const request = { ...SetIncidentModeRequest.create({ lasts }), ...settings };
  await new Promise<void>((resolve, reject) => {
    admin.setIncidentMode(request, (error) => {
      if (error === null) resolve();
      else reject(error);
    });
  });
  admin.close();
  return true;
}

/** An operator turns incident mode on and off under load. */
function incidentFault(name: string, settings: IncidentSettings): Fault {
  return {
    name,
    rows: "F-27",
    begin: async ({ authorities }: SystemUnderTest, random) => {
      const { name: hit, port } = pick(random, authorities);
      await eventually(async () => await setIncident(port, LASTS_S, settings));
      return {
        hits: [{ name: hit }],
        // The authority has acknowledged the change.
        hasHit: () => true,
        end: async () => {
          await eventually(async () => await setIncident(port, 0));
        },
      };
    },
  };
}

export const INCIDENT_FAULTS: readonly Fault[] = [
  incidentFault("the bound halved, and raised again", {
    maxStaleness: { seconds: 0n, nanos: (L_MS / 2) * 1e6 },
  }),
  incidentFault("caching stopped, and allowed again", { stopCaching: true }),
];
