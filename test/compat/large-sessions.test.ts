// Sessions of 64 KiB in a mixed fleet.

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect, it } from "vitest";

import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build, PATIENT } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

const attributes = new Map([["k", "v".repeat(65_535)]]);
const policies = { default: { max_attribute_bytes: 65_536, max_sessions_per_subject: 0 } };

const suite = suiteDeployment();
const { url } = await suite.startRedis({ config: { appendonly: "yes" } });
const file = join(suite.folder(), "key");
writeFileSync(file, randomBytes(32).toString("base64"));
const encryption = { keys: [{ id: "a", file }], write_key: "a" };
const current = await suite.startAuthority({
  configuration: { policies, encryption, limits: { transfer_wait_max: "1m" } },
  redis: { url },
});
const tokens: string[] = [];
for (let count = 0; count < 200; count += 1) {
  const subject = count < 140 ? "alice" : `user-${count}`;
  tokens.push((await current.api.create({ subject, attributes })).token);
}

it.for(SUPPORTED)(
  "the SDK of $name validates and lists more than 8 MiB of them",
  async ({ name }) => {
    const sessions = await new Build(name).connect(deployment, current);

    const results = await Promise.all(tokens.map((token) => sessions.validate(token)));
    let page = await sessions.list("alice", { pageSize: 500 });
    let listed = page.sessions.length;
    while (page.nextPageToken !== undefined) {
      page = await sessions.list("alice", { pageSize: 500, pageToken: page.nextPageToken });
      listed += page.sessions.length;
    }

    expect(results.filter(({ kind }) => kind !== "valid")).toEqual([]);
    expect(listed).toBe(140);
  },
);

it.for(SUPPORTED)(
  "an instance of $name and a current one serve and grow each other's sessions",
  async ({ name }) => {
    const { path } = suite.configurationFile({ policies, encryption, limits: PATIENT });
    const older = await new Build(name).serveRedis(suite, url, { COATCHECK_CONFIG: path });
    await eventually(() => older.api.list({ subject: name }));

    for (const [{ api: creator }, { api: other }] of [
      [older, current],
      [current, older],
    ] as const) {
      const smaller = new Map([["k", "w".repeat(60_000)]]);
      const { token, session } = await creator.create({ subject: name, attributes: smaller });
      expect((await other.validate(token)).session?.attributes).toEqual(smaller);

      await other.update({ sessionId: session?.sessionId ?? "", set: attributes });
      expect((await creator.validate(token)).session?.attributes).toEqual(attributes);
    }
  },
);
