import { KeyedMutex } from "#server/base/keyed-mutex.ts";
import { describe, expect, it } from "vitest";

describe("KeyedMutex", () => {
  it("runs the tasks for one key sequentially, in order", async () => {
    const mutex = new KeyedMutex();
    const seen: string[] = [];
    const tasks = ["a", "b", "c"].map((name) =>
      mutex.runExclusive("key", async () => {
        seen.push(`${name} begins`);
        await Promise.resolve();
        seen.push(`${name} ends`);
        return name;
      }),
    );

    expect(await Promise.all(tasks)).toEqual(["a", "b", "c"]);
    expect(seen).toEqual(["a begins", "a ends", "b begins", "b ends", "c begins", "c ends"]);
  });

  it("does not make a task wait for tasks with another key", async () => {
    const mutex = new KeyedMutex();
    let release: () => void = () => undefined;
    const blockedTask = mutex.runExclusive(
      "held",
      () => new Promise<void>((resolve) => (release = resolve)),
    );

    expect(await mutex.runExclusive("free", () => Promise.resolve("done"))).toBe("done");
    release();
    await blockedTask;
  });

  it("rejects only the caller of a failed task, runs the next task, and retains no key (R8)", async () => {
    const mutex = new KeyedMutex();
    const failed = mutex.runExclusive("key", () => Promise.reject(new Error("broken")));
    const next = mutex.runExclusive("key", () => Promise.resolve("done"));

    await expect(failed).rejects.toThrow("broken");
    expect(await next).toBe("done");
    expect(mutex.size).toBe(0);
  });
});
