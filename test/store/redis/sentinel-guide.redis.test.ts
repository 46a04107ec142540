// Runs the code blocks of docs/guide/production.md in one shell. Only ports and paths are changed.

import { runInThisContext } from "node:vm";

import { createSessionClient, type SessionClient } from "@coatcheck/client";
import { expect, it, onTestFinished } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { readWithinBound } from "../../kit/time/within-bound.ts";
import { createProject, FAILOVER, readPage, startShell, untilDiscovered } from "./guide-shell.ts";

/** Calls the function `connect` of the page's sessions.mjs. */
function connect(block: string, folder: string, name: string): SessionClient {
  const body = block
    .replaceAll(/^(import .*|export )/gm, "")
    .replaceAll("production/", `${folder}/production/`);
  const program = `(createSessionClient) => {${body}; return connect("${name}")}`;
  const create = runInThisContext(program) as (sdk: typeof createSessionClient) => SessionClient;
  const sessions = create(createSessionClient);
  onTestFinished(() => sessions.close());
  return sessions;
}

it("logs users in and out after losing a replica or the primary", async () => {
  const { blocks, sentinelPorts } = await readPage("docs/guide/production.md");
  const [init, start, doctor, client = "", killReplica = "", killPrimary, retry, stop] = blocks;
  // topologies/init-sentinel.redis.test.ts runs the last block.
  expect(blocks).toHaveLength(9);
  const folder = createProject();
  const run = startShell(folder);

  for (const block of [init, start]) await run(block);
  await Promise.all(sentinelPorts.map((port) => untilDiscovered(port, `${folder}/production`)));
  await eventually(
    async () => (await run(doctor)).match(/^ok +(replicas|voters) /gm)?.length === 2,
  );

  const login = connect(client, folder, "login");
  const orders = connect(client, folder, "orders");
  async function expectKind(expected: string, token: string, staleUntilMs = 0): Promise<void> {
    const options = { expected, unavailable: /unavailable/, staleUntilMs };
    const kind = await readWithinBound(async () => (await orders.validate(token)).kind, options);
    expect(kind).toBe(expected);
  }
  /** Returns the time from which no cache may accept the token. */
  async function revoke(token: string): Promise<number> {
    const { effectiveWithinMs } = await eventually(() => login.revoke({ token }));
    return performance.now() + effectiveWithinMs;
  }
  const live = (await eventually(() => login.create({ subject: "bob" }))).token.reveal();
  const ended = (await eventually(() => login.create({ subject: "eve" }))).token.reveal();
  const endedAtMs = await revoke(ended);

  const [kill, ...commands] = killReplica.split("\n");
  await run(kill);
  await eventually(() => run(commands.join("\n")));
  await run(killPrimary);
  await eventually(() => run(retry), FAILOVER);

  await expectKind("valid", live);
  await expectKind("invalid", ended, endedAtMs);
  await expectKind("invalid", live, await revoke(live));
  await run(stop);
}, 300_000);
