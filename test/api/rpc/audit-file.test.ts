import { readFileSync } from "node:fs";
import { join } from "node:path";

import type { Authority } from "#server/authority/create-authority.ts";
import { InitiatingEntity, RevocationReason } from "@coatcheck/proto";
import { beforeEach, expect, it } from "vitest";

import type { SessionApi } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { ROOT } from "../../kit/process/child.ts";
import { eventually } from "../../kit/time/eventually.ts";

const PAGE = readFileSync(`${ROOT}docs/operations/audit.md`, "utf8");
const MARKED = /<!-- test: audit line -->\n\n```json\n([\s\S]*?)```/;

let folder: string;
let path: string;
let authority: Authority;
let api: SessionApi;

beforeEach(async () => {
  folder = deployment.folder();
  path = join(folder, "audit.jsonl");
  authority = await deployment.startAuthority({ auditPath: path });
  api = deployment.api(authority);
});

it("writes the documented line to the audit file while the authority runs", async () => {
  const documented = JSON.parse(MARKED.exec(PAGE)?.[1] ?? "") as Readonly<Record<string, string>>;
  const { token, session } = await api.create({ tenantId: "acme", subject: "ada" });

  await api.revoke({
    target: { $case: "token", value: token },
    reason: RevocationReason.USER_LOGOUT,
    initiatingEntity: InitiatingEntity.USER,
    reasonAdmin: "ticket 4711",
  });

  const line = await eventually(() => lines().find((text) => text.includes("RevokeSession")));
  const written = JSON.parse(line) as Readonly<Record<string, string>>;
  // The values that differ from one session to the next have the same shape.
  const variableFields = ["at", "event_id", "session_id", "revision"];
  expect(Object.keys(written)).toEqual(Object.keys(documented));
  expect(written).toMatchObject({
    ...Object.fromEntries(
      Object.entries(documented).filter(([name]) => !variableFields.includes(name)),
    ),
    session_id: session?.sessionId,
  });
  for (const name of variableFields) expect(shapeOf(written[name])).toBe(shapeOf(documented[name]));
});

it("flushes the last calls to the audit file at shutdown", async () => {
  const { session } = await api.create({ tenantId: "acme" });

  await authority.close();

  expect(lines().join("\n")).toContain(session?.sessionId);
});

function lines(): readonly string[] {
  return readFileSync(path, "utf8").split("\n");
}

/** Replaces each run of letters and digits with one character. */
function shapeOf(text = ""): string {
  return text.replaceAll(/\w+/g, "x");
}
