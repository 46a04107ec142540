// What releases do with sessions of 64 KiB. docs/operations/upgrading.md states these results.

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { RotationTrigger } from "@coatcheck/proto";
import { expect, it, onTestFinished } from "vitest";

import { failure } from "../kit/clients/session-api.js";
import { LONG_TIMING } from "../kit/deployment/timing.js";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.js";
import { eventually } from "../kit/time/eventually.js";
import { Build, outputOf, PATIENT } from "./support/build.js";
import { RELEASES, releasesSince } from "./support/releases.js";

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

it.for(RELEASES)(
  "the SDK of $name validates and lists more than 8 MiB of them",
  async ({ name }) => {
    const { createSessionClient } = await new Build(name).loadSdk();
    const names = { tenantId: "acme", clientName: "shop", ...LONG_TIMING.client };
    const sessions = createSessionClient({
      target: current.address,
      credentials: "plaintext",
      ...names,
    });
    onTestFinished(() => sessions.close());
    await sessions.ready();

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

it.for(["88e20c3d", "e436f6c3", "483b531e"])(
  "an instance of %s refuses the setting, and serves a session that does not grow",
  async (name) => {
    const build = new Build(name);
    const raised = {
      COATCHECK_CONFIG: suite.configurationFile({ policies }).path,
      COATCHECK_LISTEN: "127.0.0.1:0",
    };
    await expect(outputOf(deployment.adopt(build.start(["serve"], raised)))).rejects.toThrow(
      /max_attribute_bytes.*24576/,
    );
    const env = { COATCHECK_CONFIG: suite.configurationFile({ encryption, limits: PATIENT }).path };
    const { api } = await build.serveRedis(suite, url, env);
    await eventually(() => api.list({ subject: name }));
    const created = await current.api.create({ subject: name, attributes });
    const sessionId = created.session?.sessionId ?? "";

    const { token } = await api.rotate({ token: created.token, trigger: RotationTrigger.PERIODIC });
    expect((await api.validate(token)).session?.attributes).toEqual(attributes);
    await api.update({ sessionId, set: new Map([["k", "w".repeat(60_000)]]) });
    expect((await failure(api.update({ sessionId, set: attributes }))).reason).toBe(
      "INVALID_FIELD",
    );
    expect((await failure(api.create({ attributes }))).reason).toBe("INVALID_FIELD");
    expect((await api.revoke({ target: { $case: "sessionId", value: sessionId } })).found).toBe(
      true,
    );
  },
);

it.for(releasesSince("89ad1710"))(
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
