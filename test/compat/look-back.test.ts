// The look-back (P-173, P-174) while the SDK and an instance of a release run beside current ones.

import type * as ForHttp from "@coatcheck/client/http";
import { expect, it } from "vitest";

import { ADA, CALLERS, delegatingConfiguration, gateOf } from "../kit/deployment/delegation.ts";
import { CHAIN } from "../kit/deployment/signed-sessions.ts";
import { LONG_TIMING } from "../kit/deployment/timing.ts";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build, CURRENT, PATIENT } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

async function connect(sdk: Build, { address }: { address: string }, name: keyof typeof CALLERS) {
  const http = await sdk.loadAdapter<typeof ForHttp>("http");
  const options = { clientName: name, serviceKey: CALLERS[name].key };
  const client = await sdk.connect(deployment, { address }, options);
  const admit = gateOf(client, { acceptDelegation: name !== "gateway" }, http.SessionGate);
  return { client, http, admit };
}

it.each(SUPPORTED)(
  "a new receiver looks back if it or its instance is of release $name",
  async ({ name }) => {
    const { maxStalenessMs } = LONG_TIMING.authority;
    const signing = delegatingConfiguration(undefined, undefined, { signed_sessions: true });
    const configuration = { ...signing, limits: PATIENT };
    const release = new Build(name);
    const older = await release.serveRedis(deployment, url, {
      COATCHECK_CONFIG: deployment.configurationFile(configuration).path,
      COATCHECK_MAX_STALENESS: String(maxStalenessMs),
    });
    const gateway = await connect(release, older, "gateway");
    async function logIn() {
      const token = (await gateway.client.create(ADA)).token.reveal();
      const request = await gateway.admit({ authorization: `Bearer ${token}` });
      return { token, headers: await gateway.http.delegationHeaders(request, CHAIN) };
    }
    const [live, ended] = [await logIn(), await logIn()];
    await gateway.client.revoke({ token: ended.token });
    const current = await deployment.startAuthority({ redis: { url }, configuration });

    for (const { sdk, instance } of [
      { sdk: CURRENT, instance: older },
      { sdk: release, instance: current },
    ]) {
      const { client, admit } = await connect(sdk, instance, "orders");
      await eventually(() => client.status().tombstones === 1);

      expect((await admit(live.headers)).validation.kind).toBe("valid");
      expect((await admit(ended.headers)).validation).toMatchObject({ outcome: "revoked" });
      const { misses, resets, syncFailures } = client.status().counters;
      expect({ misses, resets, syncFailures }).toEqual({
        misses: 0,
        resets: { first: 16 },
        syncFailures: 0,
      });
    }
  },
);
