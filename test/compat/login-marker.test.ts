// Login markers while an instance of a release runs beside a current one.
// docs/operations/upgrading.md states these results.

import { describe, expect, it } from "vitest";

import { suiteDeployment } from "../kit/deployment/vitest.js";
import { eventually } from "../kit/time/eventually.js";
import { Build } from "./support/build.js";
import { RELEASES } from "./support/releases.js";

const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

describe.each(RELEASES)("an instance of release $name", ({ name }) => {
  const suite = suiteDeployment();
  const options = { deadlineMs: 30_000 };

  it("stops a login with its revocation, and cannot check or issue a marker", async () => {
    const older = suite.sdk(await new Build(name).serveRedis(suite, url), options);
    const current = suite.sdk(await suite.startAuthority({ redis: { url } }), options);
    await eventually(() => Promise.all([older.list("ada"), current.list("ada")]));
    const loginMarker = await current.beginLogin();

    await older.revokeSubject("ada");

    await expect(current.create({ subject: "ada", loginMarker })).rejects.toMatchObject({
      reason: "session-not-live",
    });
    const unchecked = { reason: "behind", metadata: new Map([["login_marker", "unchecked"]]) };
    await expect(older.create({ subject: "ada", loginMarker })).rejects.toMatchObject(unchecked);
    const login = { trigger: "login", bindSubject: "ada", loginMarker } as const;
    await expect(older.rotate((await older.create()).token, login)).rejects.toMatchObject(
      unchecked,
    );
    expect((await current.list("ada")).sessions).toEqual([]);
    await expect(older.beginLogin()).rejects.toMatchObject({ reason: "not-implemented" });
    await expect(older.updateSubject("ada", {})).rejects.toMatchObject({
      reason: "not-implemented",
    });
  });
});
