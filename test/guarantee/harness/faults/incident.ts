import { AdminServiceClient, SetIncidentModeRequest } from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";

import { pick } from "../../../kit/random/seeded-random.js";
import { eventually } from "../../../kit/time/eventually.js";
import { L_MS, type Site } from "../deployment/deployment.js";
import type { Fault } from "./fault.js";

/** Longer than the fault lasts. */
const LASTS_S = 60;

type Measures = Partial<Pick<SetIncidentModeRequest, "maxStaleness" | "stopCaching">>;

/** Sets the measures of an incident for so many seconds; for none it ends. True once it is set. */
async function setIncident(port: number, seconds: number, measures: Measures = {}): Promise<true> {
  const admin = new AdminServiceClient(`127.0.0.1:${String(port)}`, credentials.createInsecure());
  const lasts = { seconds: BigInt(seconds), nanos: 0 };
  const request = { ...SetIncidentModeRequest.create({ lasts }), ...measures };
  await new Promise<void>((resolve, reject) => {
    admin.setIncidentMode(request, (error) => {
      if (error === null) resolve();
      else reject(error);
    });
  });
  admin.close();
  return true;
}

/** A measure that an operator takes and ends again while all goes on. */
function measure(name: string, measures: Measures): Fault {
  return {
    name,
    rows: "F-27",
    begin: async ({ authorities }: Site, random) => {
      const { name: hit, port } = pick(random, authorities);
      await eventually(async () => await setIncident(port, LASTS_S, measures));
      return {
        hits: [{ name: hit }],
        // The authority has answered that it holds.
        hasHit: () => true,
        end: async () => {
          await eventually(async () => await setIncident(port, 0));
        },
      };
    },
  };
}

/** The measures of operators in an incident. */
export const INCIDENT_FAULTS: readonly Fault[] = [
  measure("the bound halved, and raised again", {
    maxStaleness: { seconds: 0n, nanos: (L_MS / 2) * 1e6 },
  }),
  measure("caching stopped, and allowed again", { stopCaching: true }),
];
