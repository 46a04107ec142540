import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { RevocationReason } from "@coatcheck/proto";
import { expect, inject, it } from "vitest";

import type { AuthorityProcess } from "../../kit/deployment/deployment.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

it("loses no ended session if the instance that writes the archive is killed", async () => {
  const path = join(deployment.folder(), "archive.jsonl");
  async function start(file: string): Promise<AuthorityProcess> {
    const env = { COATCHECK_ARCHIVE_FILE: file };
    return await deployment.startAuthorityProcess({ redisUrl: inject("redisUrl"), env });
  }
  // This instance claims batches of ended sessions, but every write fails.
  const first = await start("/dev/full");
  const { api } = first;
  const ids: string[] = [];
  for (let user = 0; user < 50; user += 1) {
    const attributes = new Map([["cart", "3 items"]]);
    const { session, token } = await api.create({ subject: `user-${user}`, attributes });
    await api.revoke({
      target: { $case: "token", value: token },
      reason: RevocationReason.USER_LOGOUT,
    });
    ids.push(session?.sessionId ?? "");
  }
  await eventually(() => first.child.stderr.includes("cannot write the archive to its file"));

  await first.child.kill();
  await start(path);

  const lines = await eventually(
    () => {
      const whole = existsSync(path) ? readFileSync(path, "utf8").split("\n").slice(0, -1) : [];
      return whole.length >= ids.length && whole;
    },
    { timeoutMs: 90_000 },
  );
  const ended = lines.map((line) => JSON.parse(line) as { readonly session_id: string });
  expect(ended.map((one) => one.session_id).sort()).toEqual(ids.sort());
  expect(ended[0]).toMatchObject({
    tenant_id: "acme",
    state: "revoked",
    reason: "user_logout",
    attributes: { cart: "3 items" },
  });
});
