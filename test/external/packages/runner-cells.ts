import assert from "node:assert/strict";

import { developmentVersions } from "../../../scripts/release/manifests.ts";
import { ROOT } from "../../kit/process/child.ts";
import type { Cell } from "./cell.ts";
import { documentedLines } from "./documents.ts";
import { JEST } from "./runtime-cells.ts";
import { type Sandbox, shell } from "./sandbox.ts";

/** How each runner offers its timer functions, and the option that advances them automatically. */
const RUNNERS = {
  Jest: {
    prelude: 'import { jest } from "@jest/globals";\nconst timers = jest;',
    automatic: "advanceTimers",
  },
  Vitest: { prelude: "const timers = vi;", automatic: "shouldAdvanceTime" },
} as const;

type Runner = keyof typeof RUNNERS;

/** The four tests of docs/guide/tests.md twice, and those of `fakeTimerTests`. */
const TEST_COUNT = 4 + 4 + 8;

/** Runs the guide's tests, also with the fake timers that docs/sdk/testing.md recommends. */
export const RUNNER_CELLS: readonly Cell[] = [inRunner("Jest"), inRunner("Vitest")];

function inRunner(runner: Runner): Cell {
  return {
    name: `Testing a service with ${runner}`,
    isCore: true,
    run: async (sandbox) => {
      const { prelude } = RUNNERS[runner];
      const tests = documentedLines("tests of the app");
      const remedy = documentedLines(`fake timers in ${runner}`);
      const folder = await sandbox.folderWith({
        "package.json": JSON.stringify({ jest: { cacheDirectory: "cache" } }),
        "users.mjs": documentedLines("users of the guide"),
        "app.mjs": documentedLines("tested app"),
        "app.test.mjs": tests,
        "remedy.test.mjs": [prelude, remedy, tests].join("\n"),
        "fake-timers.test.mjs": fakeTimerTests(runner, remedy),
      });
      await shell(`ln -s "${await install(sandbox, runner)}/.." node_modules`, folder);
      const output = await shell(
        `export NO_COLOR=1\n${documentedLines(`run ${runner}`)} --testTimeout 60000 2>&1`,
        folder,
      );
      assert.match(output, new RegExp(`Tests:? +${TEST_COUNT} passed`));
      assert.match(output, /Warning: Coatcheck cannot reach the authority, because fake timers/);
      assert.doesNotMatch(output, /did not exit|failed to exit/);
    },
  };
}

async function install(sandbox: Sandbox, runner: Runner): Promise<string> {
  const versions = developmentVersions(ROOT);
  const supertest = `supertest@${versions["supertest"]}`;
  // Jest is not in the lock file, so a date fixes the versions of its dependencies.
  if (runner === "Jest") return await sandbox.tool(`--before 2026-12-28 ${JEST} ${supertest}`);
  const project = await sandbox.project(
    `npm install --prefix . vitest@${versions["vitest"]} ${supertest}`,
  );
  return `${project}/node_modules/.bin`;
}

/** Tests that switch on fake timers before the import, before the start and between calls. */
function fakeTimerTests(runner: Runner, remedy: string): string {
  const { prelude, automatic } = RUNNERS[runner];
  return `${prelude}
timers.useFakeTimers();
const { createSessionClient } = await import("@coatcheck/client");
const { ManualClock, startTestAuthority } = await import("@coatcheck/server/testing");

const REMEDY = ${JSON.stringify(remedy.replace(/;$/, ""))};
let authority, sessions;

async function start(options, clientOptions) {
  authority = await startTestAuthority(options);
  sessions = createSessionClient({
    target: authority.address, credentials: "plaintext", tenantId: "acme", clientName: "shop",
    ...options, ...clientOptions,
  });
}

async function useSession() {
  const { token } = await sessions.create({ subject: "ada" });
  expect((await sessions.validate(token)).kind).toBe("valid");
  return token;
}

// Closing must work while the timers are still fake.
afterEach(async () => {
  await sessions?.close();
  await authority?.close();
  timers.useRealTimers();
});

test("before the import, the start fails with the remedy", async () => {
  await expect(startTestAuthority()).rejects.toThrow(REMEDY);
});

test("before the start, it fails with the remedy", async () => {
  timers.useFakeTimers();
  await expect(startTestAuthority({ clock: new ManualClock() })).rejects.toThrow(REMEDY);
});

test("before the first call, calls fail with the remedy", async () => {
  await start();
  timers.useFakeTimers();
  await Promise.all(
    [sessions.ready(), sessions.create({ subject: "ada" }), sessions.list("ada")].map(
      (call) => expect(call).rejects.toThrow(REMEDY)),
  );
});

test("between calls, only cache hits work, and nothing hangs afterwards", async () => {
  await start({ clock: new ManualClock() });
  await sessions.ready();
  const token = await useSession();
  const uncached = await sessions.create({ subject: "bob" });
  timers.useFakeTimers();
  expect(await sessions.validate(token)).toMatchObject({ kind: "valid", source: "cache" });
  expect((await sessions.validate(uncached.token)).kind).toBe("unavailable");
  await expect(sessions.create({ subject: "ada" })).rejects.toThrow(REMEDY);
  timers.useRealTimers();
  // The authority may have lost a callback, so the call can time out.
  expect((await sessions.validate(uncached.token)).kind).toMatch(/^(valid|unavailable)$/);
});

test("with a fake setTimeout and no manual clock, calls work and ready() names the remedy", async () => {
  ${remedy}
  await start();
  await useSession();
  await expect(sessions.ready()).rejects.toThrow(REMEDY);
});

test("fake timers that advance automatically work", async () => {
  timers.useFakeTimers({ ${automatic}: true });
  await start();
  await useSession();
});

test("fake timers that the test advances work", async () => {
  timers.useFakeTimers();
  let isDone = false;
  const work = start().then(useSession).finally(() => (isDone = true));
  while (!isDone) await timers.advanceTimersByTimeAsync(1);
  await work;
});

test("a busy process is not mistaken for frozen timers", async () => {
  await start({}, { deadlineMs: 30_000 });
  timers.useFakeTimers();
  let isDone = false;
  const work = useSession().finally(() => (isDone = true));
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600);
  while (!isDone) await timers.advanceTimersByTimeAsync(1);
  await work;
});
`;
}
