// Routine audit entries in a mixed fleet. docs/operations/upgrading.md states the results for
// e436f6c3, which has no routine trails. expiries.test.ts covers anonymous expiries.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { ListAuditEventsRequest, type ListAuditEventsResponse } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import type { AuthorityProcess } from "../kit/deployment/deployment.js";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.js";
import { eventually } from "../kit/time/eventually.js";
import { Build, CURRENT } from "./support/build.js";
import { fleetsSince } from "./support/fleets.js";
import { isSince } from "./support/releases.js";

const SECURITY = ["CreateSession", "RevokeSession"];
const ALL = [...SECURITY, "UpdateSession"];

const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

/** Creates, updates and revokes a session, and returns its id. */
async function writeEntries(instance: AuthorityProcess): Promise<string> {
  const client = deployment.sdk(instance);
  await client.ready();
  const { sessionId } = (await client.create({ subject: "ada" })).session;
  await client.update(sessionId, { set: { cart: "7" } });
  await client.revoke({ sessionId });
  return sessionId;
}

function methodsIn(text: string): string[] {
  return (text.match(/(?<=SessionService\/)\w+/g) ?? []).sort();
}

async function listed({ api }: AuthorityProcess, sessionId: string, filter = {}) {
  const request = ListAuditEventsRequest.create({ sessionId, ...filter });
  const list = promisify<ListAuditEventsRequest, ListAuditEventsResponse>(
    api.admin.listAuditEvents.bind(api.admin),
  );
  return methodsIn((await list(request)).events.map(({ method }) => method).join());
}

describe.each(fleetsSince("e436f6c3"))("release $name beside the current build", ({ name }) => {
  const release = new Build(name);
  const hasRoutine = isSince(name, "483b531e");
  const visible = hasRoutine ? ALL : SECURITY;

  it(`${hasRoutine ? "lists" : "does not list"} routine entries`, async () => {
    const [older, current] = await Promise.all([
      release.serveRedis(deployment, url),
      CURRENT.serveRedis(deployment, url),
    ]);
    const [ofOlder, ofCurrent] = [await writeEntries(older), await writeEntries(current)];

    expect(await listed(older, ofCurrent)).toEqual(visible);
    expect(await listed(current, ofCurrent)).toEqual(ALL);
    expect(await listed(current, ofOlder)).toEqual(ALL);
    expect(await listed(current, ofOlder, { excludeRoutine: true })).toEqual(SECURITY);
    expect(await listed(older, ofOlder, { excludeRoutine: true })).toEqual(
      hasRoutine ? SECURITY : ALL,
    );
    const env = { COATCHECK_REDIS_URL: url, COATCHECK_NAMESPACE: deployment.namespace };
    for (const build of [release, CURRENT]) {
      const doctor = build.start(["doctor"], env);
      await doctor.exited;
      expect(doctor.stdout, build.name).toMatch(/^ok +audit-chain/m);
    }
  });

  it(
    hasRoutine ? "exports routine entries" : "leaves routine entries to an upgraded exporter",
    async () => {
      const env = { COATCHECK_AUDIT_FILE: join(deployment.folder(), "audit.jsonl") };
      function exported(): string[] {
        return [...new Set(methodsIn(readFileSync(env.COATCHECK_AUDIT_FILE, "utf8")))];
      }
      const older = await release.serveRedis(deployment, url, env);
      await writeEntries(await CURRENT.serveRedis(deployment, url));

      await eventually(() => exported().length >= visible.length);
      await older.child.kill("SIGTERM");
      expect(exported()).toEqual(visible);
      if (hasRoutine) return;

      await CURRENT.serveRedis(deployment, url, env);
      await eventually(() => exported().length > visible.length);
      expect(exported()).toEqual(ALL);
    },
  );
});
