// Routine audit entries after an upgrade and in a mixed fleet. expiries.test.ts covers anonymous expiries.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { ListAuditEventsRequest, type ListAuditEventsResponse } from "@coatcheck/proto";
import { expect, it } from "vitest";

import type { AuthorityProcess } from "../kit/deployment/deployment.ts";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build, CURRENT } from "./support/build.ts";
import { releasesSince, SUPPORTED } from "./support/releases.ts";

const SECURITY = ["CreateSession", "RevokeSession"];
const ALL = [...SECURITY, "UpdateSession"];

const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

/** Creates, updates and revokes a session, and returns its id. */
async function writeEntries(build: Build, instance: AuthorityProcess): Promise<string> {
  const client = await build.connect(deployment, instance);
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

function exported(path: string): string[] {
  return methodsIn([...new Set(readFileSync(path, "utf8").split("\n"))].join());
}

async function expectWholeChain(build: Build): Promise<void> {
  const env = { COATCHECK_REDIS_URL: url, COATCHECK_NAMESPACE: deployment.namespace };
  const doctor = build.start(["doctor"], env);
  await doctor.exited;
  expect(doctor.stdout, build.name).toMatch(/^ok +audit-chain/m);
}

// Release e436f6c3 is the last that wrote routine entries to the security trail.
it.each(releasesSince("e436f6c3"))(
  "lists the entries of release $name, and continues its chain and its export",
  async ({ name }) => {
    const release = new Build(name);
    const env = { COATCHECK_AUDIT_FILE: join(deployment.folder(), "audit.jsonl") };
    const older = await release.serveRedis(deployment, url, env);
    const sessionId = await writeEntries(release, older);
    await eventually(() => exported(env.COATCHECK_AUDIT_FILE).length >= ALL.length);
    await older.child.kill("SIGTERM");

    const current = await CURRENT.serveRedis(deployment, url, env);
    await writeEntries(CURRENT, current);

    expect(await listed(current, sessionId)).toEqual(ALL);
    expect(await listed(current, sessionId, { excludeRoutine: true })).toEqual(SECURITY);
    await eventually(() => exported(env.COATCHECK_AUDIT_FILE).length >= 2 * ALL.length);
    expect(exported(env.COATCHECK_AUDIT_FILE)).toEqual([...ALL, ...ALL].sort());
    await expectWholeChain(CURRENT);
  },
);

it.each(SUPPORTED)(
  "an instance of release $name lists and exports the entries of a current one",
  async ({ name }) => {
    const release = new Build(name);
    const env = { COATCHECK_AUDIT_FILE: join(deployment.folder(), "audit.jsonl") };
    const older = await release.serveRedis(deployment, url, env);

    const sessionId = await writeEntries(CURRENT, await CURRENT.serveRedis(deployment, url));

    expect(await listed(older, sessionId)).toEqual(ALL);
    expect(await listed(older, sessionId, { excludeRoutine: true })).toEqual(SECURITY);
    await eventually(() => exported(env.COATCHECK_AUDIT_FILE).length >= ALL.length);
    expect(exported(env.COATCHECK_AUDIT_FILE)).toEqual(ALL);
    await expectWholeChain(release);
  },
);
