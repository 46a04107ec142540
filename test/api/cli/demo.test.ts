import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import type { Child } from "../../kit/process/child.ts";
import { eventually } from "../../kit/time/eventually.ts";

async function startDemo(): Promise<{ demo: Child; actors: readonly number[] }> {
  const demo = deployment.startChild("demo/demo.ts", { env: { COATCHECK_REDIS_URL: undefined } });
  await demo.waitForLine(/Ada logs in/);
  const actors = [...demo.stdout.matchAll(/, pid (\d+)/g)].map(([, pid]) => Number(pid));
  return { demo, actors };
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

describe("npm run demo", () => {
  it("passes all its checks and exits with 0", async () => {
    const { demo } = await startDemo();
    const exit = await demo.exited;

    expect(exit, demo.stderr).toMatchObject({ code: 0 });
    expect(demo.stdout).toMatch(/^All checks passed in \d+\.\d s\.$/m);
    expect(demo.stdout).not.toContain("\u001b[");
  });

  // After SIGKILL, the demo cannot stop its child processes, so they have to exit by themselves.
  it.each(["SIGINT", "SIGTERM", "SIGHUP", "SIGKILL"] as const)(
    "leaves no process behind after %s",
    async (signal) => {
      const { demo, actors } = await startDemo();
      expect(actors.map(isAlive)).toEqual([true, true, true]);

      const { code } = await demo.kill(signal);

      expect(code).not.toBe(0);
      await eventually(() => !actors.some(isAlive));
    },
  );

  it("reports an invalid setting without a stack trace", async () => {
    const demo = deployment.startChild("demo/demo.ts", {
      env: { COATCHECK_MAX_STALENESS: "fast" },
    });
    const { code } = await demo.exited;

    expect(code).toBe(1);
    expect(demo.stderr).toContain('The demo failed: Cannot set COATCHECK_MAX_STALENESS to "fast"');
    expect(demo.stderr).not.toContain("    at ");
  });
});
