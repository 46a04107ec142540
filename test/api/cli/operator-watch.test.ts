// Tests the output of `coatcheck watch` while it runs.

import { randomUUID } from "node:crypto";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Authority, AuthorityOptions } from "#server/authority/create-authority.ts";
import { systemClock } from "#server/base/clock.ts";
import type { Store } from "#server/store/store.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { type Child, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { boundStore, storeUnderTest } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

type CreateStore = NonNullable<AuthorityOptions["createStore"]>;

let tenantId = "";

const authority = await suiteDeployment().startAuthority();
const { api } = authority;

beforeEach(() => {
  tenantId = `tenant-${randomUUID()}`;
});

async function create(subject = "alice"): Promise<string> {
  const { session } = await api.create({ tenantId, subject });
  return session?.sessionId ?? "";
}

describe("coatcheck watch", () => {
  it("prints revocations as they happen, only for the tenant in --tenant", async () => {
    const watching = start("watch", "--tenant", tenantId, "--limit", "2");
    await watching.waitForLine(/watching/);
    const sessionId = await create();
    await api.revoke({ target: { $case: "sessionId", value: sessionId } });
    await api.revokeSubject({ tenantId: `${tenantId}-b` });
    await api.revokeSubject({ tenantId });

    expect(await watching.exited).toMatchObject({ code: 0 });
    const [, first, second] = watching.stdout.trimEnd().split("\n");
    expect(first).toMatch(new RegExp(`^\\S+  revoked  ${tenantId}  session ${sessionId}$`));
    expect(second).toMatch(new RegExp(`^\\S+  revoked  ${tenantId}  subject alice$`));
    expect(watching.stdout).not.toContain(`${tenantId}-b`);
  });

  it("exits with 3 if the authority cannot be reached at the start", async () => {
    const watching = startAt(`127.0.0.1:${await freePort()}`, "watch");

    expect(await watching.exited).toMatchObject({ code: 3 });
    expect(watching.stderr).toMatch(/^UNAVAILABLE connection-refused: /);
  });

  it("exits with 1 for an unknown caller", async () => {
    const key = newServiceKey();
    const guarded = await deployment.startAuthority({
      configuration: callersSection([{ name: "ops", roles: ["admin"], tenants: "*", key }]),
    });
    const run = await runCli(["--target", guarded.address, "watch"]);

    expect(run).toMatchObject({ code: 1, stdout: "" });
    expect(run.stderr).toMatch(/^UNAUTHENTICATED CALLER_UNKNOWN: /);
  });

  it("exits with 1 for --expiries if the audit trail is switched off", async () => {
    const { address } = await deployment.startAuthority({ noAudit: true });
    const run = await runCli(["--target", address, "watch", "--expiries"]);

    expect(run).toMatchObject({ code: 1, stdout: "" });
    expect(run.stderr).toMatch(/^UNIMPLEMENTED NOT_IMPLEMENTED: .*COATCHECK_NO_AUDIT/);
  });

  it("works with a placeholder key if the authority lists no callers", async () => {
    const watching = deployment.startCli(["--target", authority.address, "watch"], {
      COATCHECK_SERVICE_KEY: "placeholder",
    });

    await watching.waitForLine(/watching/);
    await watching.kill();

    expect(watching.stderr).toMatch(/Continuing without the service key/);
    expect(watching.stderr).not.toContain("placeholder");
  });

  it("is listed among the watchers while it runs", async () => {
    const watching = start("watch");
    await watching.waitForLine(/watching/);

    const env = { COATCHECK_TARGET: authority.address };
    const { stdout } = await runCli(["--json", "watchers"], env);
    await watching.kill();

    expect(JSON.parse(stdout)).toContainEqual(
      expect.objectContaining({ client: "coatcheck-cli", streaming: true }),
    );
  });
});

describe("coatcheck watch --checkpoint", () => {
  let folder = "";

  beforeEach(() => {
    folder = deployment.folder();
  });

  it("prints the events that it missed while it was down, with the target as fields", async () => {
    const path = join(folder, "checkpoint");
    const args = ["--json", "watch", "--tenant", tenantId, "--checkpoint", path, "--limit", "1"];
    const killed = start(...args);
    await eventually(() => existsSync(path));
    await killed.kill();
    const sessionId = await create();
    await api.revokeSubject({ tenantId, scope: { $case: "exceptSessionId", value: sessionId } });
    await api.revoke({ target: { $case: "sessionId", value: sessionId } });

    const env = { COATCHECK_TARGET: authority.address };
    const runs = [await runCli(args, env), await runCli(args, env)];

    expect(runs.map(({ stdout }) => JSON.parse(stdout) as unknown)).toMatchObject([
      {
        target: `subject alice except ${sessionId}`,
        ...{ target_kind: "subject", subject: "alice", except_session_ids: [sessionId] },
      },
      { target: `session ${sessionId}`, target_kind: "session", session_id: sessionId },
    ]);
  });

  it("prints the expiries that it missed while it was down, with --expiries", async () => {
    const path = join(folder, "checkpoint");
    const args = ["watch", "--expiries", "--tenant", tenantId, "--checkpoint", path];
    const killed = start(...args);
    await eventually(() => existsSync(path));
    await killed.kill();
    const client = deployment.sdk(authority, { tenantIds: [tenantId] });
    const idle = await client.create({ subject: "alice", idleTimeoutMs: 1_000 });
    const absolute = await client.create({ subject: "alice", absoluteTimeoutMs: 1_500 });

    const env = { COATCHECK_TARGET: authority.address };
    const json = await runCli(["--json", ...args, "--limit", "1"], env);
    const text = await runCli([...args, "--limit", "1"], env);

    expect(JSON.parse(json.stdout)).toMatchObject({
      ...{ kind: "expired", tenant_id: tenantId, reason: "expired_idle" },
      ...{ target_kind: "session", session_id: idle.session.sessionId },
    });
    expect(text.stdout).toContain(
      `Z  expired  ${tenantId}  session ${absolute.session.sessionId}  expired_absolute\n`,
    );
  });

  it("prints a reset if --expiries is added to a saved position", async () => {
    const path = join(folder, "checkpoint");
    const killed = start("watch", "--checkpoint", path);
    await eventually(() => existsSync(path));
    await killed.kill();

    const watching = start("watch", "--expiries", "--checkpoint", path);
    await watching.waitForLine(/^reset/);

    expect(watching.stdout).toContain("does not include expiries; expiries may have been missed");
  });

  it.each([
    ["damaged", /^Cannot resume from .*damaged: the file is damaged/],
    ["missing/file", /^Cannot write the checkpoint file .*ENOENT/],
  ])("exits with 2 for the file %s", async (name, message) => {
    writeFileSync(join(folder, "damaged"), "ccw1.");
    const watching = start("watch", "--checkpoint", join(folder, name));

    expect(await watching.exited).toMatchObject({ code: 2 });
    expect(watching.stderr).toMatch(message);
  });
});

describe("coatcheck watch across an authority restart", () => {
  const listen = { host: "127.0.0.1", port: 0 };
  let instance: Authority;

  async function restart(createStore: CreateStore): Promise<void> {
    await instance.close();
    instance = await deployment.startAuthority({
      createStore,
      listen: { ...listen, port: instance.port },
    });
  }

  async function revokeAt(address: string): Promise<void> {
    await deployment.api(address).revokeSubject({ tenantId });
  }

  it("resumes from its last position, and prints the events that it missed", async () => {
    const sharedStore = await openStore();
    instance = await deployment.startAuthority({ createStore: () => sharedStore.store, listen });
    const other = await deployment.startAuthority({ createStore: () => sharedStore.store, listen });
    const watching = startAt(instance.address, "watch", "--limit", "1");
    await watching.waitForLine(/watching/);

    await instance.close();
    await watching.waitForLine(/^disconnected: UNAVAILABLE.*; trying again$/);
    await revokeAt(other.address);
    await restart(() => sharedStore.store);

    expect(await watching.exited).toMatchObject({ code: 0 });
    const [, , again, event] = watching.stdout.trimEnd().split("\n");
    expect(again).toBe("connected again");
    expect(event).toMatch(new RegExp(`revoked  ${tenantId}  subject alice$`));
    await other.close();
    await sharedStore.close();
  });

  it("prints a reset if the authority restarts with different data", async () => {
    instance = await deployment.startAuthority({ listen });
    const path = join(deployment.folder(), "checkpoint");
    const args = ["--json", "watch", "--limit", "2", "--checkpoint", path];
    const watching = startAt(instance.address, ...args);
    // With --json, only the file shows that the stream has a position. The watcher count rises earlier.
    await eventually(() => existsSync(path));
    await revokeAt(instance.address);
    await watching.waitForLine(/"kind":"revoked"/);

    await restart(storeUnderTest.create);
    await watching.waitForLine(/"kind":"connected"/);
    await revokeAt(instance.address);

    expect(await watching.exited).toMatchObject({ code: 0 });
    const kinds = watching.stdout
      .trimEnd()
      .split("\n")
      .map((line) => (JSON.parse(line) as { kind: string }).kind);
    expect(kinds).toEqual(["revoked", "disconnected", "reset", "connected", "revoked"]);
  });
});

describe("coatcheck with piped output", () => {
  it("is terminated by SIGINT like any other command", async () => {
    const watching = start("watch");
    await watching.waitForLine(/watching/);

    expect(await watching.kill("SIGINT")).toEqual({ code: null, signal: "SIGINT" });
    expect(watching.stderr).toBe("");
  });

  it("exits with 0 if the reader closes the pipe", async () => {
    for (let made = 0; made < 3; made += 1) await create();
    const { target, entry } = { target: authority.address, entry: "server/src/cli/coatcheck.ts" };
    const command = `"${process.execPath}" --conditions=@coatcheck/source ${entry}`;
    const piped = startProcess("sh", [
      "-c",
      `{ ${command} --target ${target} audit; echo "exit code $?" >&2; } | true`,
    ]);

    await piped.exited;
    expect(piped.stderr).toBe("exit code 0\n");
  });
});

/** Opens a store that stays open when an authority that uses it closes, until `close` is called. */
async function openStore(): Promise<{ store: Store; close: () => Promise<void> }> {
  const options = { maxStalenessMs: 3_000, logRetention: 1_000, clock: systemClock };
  const store = storeUnderTest.create(options);
  await store.start();
  return {
    store: { ...boundStore(store), start: () => Promise.resolve(), close: () => Promise.resolve() },
    close: () => store.close(),
  };
}

function start(...args: readonly string[]): Child {
  return startAt(authority.address, ...args);
}

function startAt(target: string, ...args: readonly string[]): Child {
  const env = { COATCHECK_TARGET: target };
  return deployment.startCli(args, env);
}
