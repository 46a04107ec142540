import { KeyedMutex } from "#server/base/keyed-mutex.js";
import { describe, expect, it } from "vitest";

describe("Turns", () => {
  it("runs the tasks for one key sequentially, in order", async () => {
    const turns = new KeyedMutex();
    const seen: string[] = [];
    const works = ["a", "b", "c"].map((name) =>
      turns.runExclusive("key", async () => {
        seen.push(`${name} begins`);
        await Promise.resolve();
        seen.push(`${name} ends`);
        return name;
      }),
    );

    expect(await Promise.all(works)).toEqual(["a", "b", "c"]);
    expect(seen).toEqual(["a begins", "a ends", "b begins", "b ends", "c begins", "c ends"]);
  });

  it("does not make a task wait for tasks with another key", async () => {
    const turns = new KeyedMutex();
    let release: () => void = () => undefined;
    const held = turns.runExclusive(
      "held",
      () => new Promise<void>((resolve) => (release = resolve)),
    );

    expect(await turns.runExclusive("free", () => Promise.resolve("done"))).toBe("done");
    release();
    await held;
  });

  it("rejects only the caller of a failed task, runs the next task, and retains no key (R8)", async () => {
    const turns = new KeyedMutex();
    const failed = turns.runExclusive("key", () => Promise.reject(new Error("broken")));
    const next = turns.runExclusive("key", () => Promise.resolve("done"));

    await expect(failed).rejects.toThrow("broken");
    expect(await next).toBe("done");
    expect(turns.size).toBe(0);
  });
});
