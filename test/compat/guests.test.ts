// Only the current SDK refuses guests. The authority's outcome for them stays VALID.

import { expect, it } from "vitest";

import { deployment } from "../kit/deployment/vitest.ts";
import { Build, CURRENT } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

it.each(SUPPORTED)(
  "the SDK of release $name keeps its guests",
  { timeout: 600_000 },
  async ({ name }) => {
    const authority = await CURRENT.serve(deployment);
    const older = await new Build(name).connect(deployment, authority);
    const current = await CURRENT.connect(deployment, authority);
    const token = (await older.create({ anonymous: true })).token.reveal();

    expect(await current.validate(token)).toEqual({ kind: "invalid", outcome: "anonymous" });
    expect(await older.validate(token)).toMatchObject({ kind: "valid", session: { subject: "" } });
  },
);
