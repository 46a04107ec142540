import { execFileSync } from "node:child_process";
import { closeSync, constants, openSync } from "node:fs";
import { join } from "node:path";

import { stdout } from "#server/telemetry/output.ts";
import { expect, it, onTestFinished, vi } from "vitest";

import { bufferBytes, useUpSlab } from "../../../kit/process/heap-bytes.ts";
import { testFolder } from "../../../kit/process/test-folder.ts";

const LINES = 200;
const LINE = `${"a".repeat(999)}\n`;

it("retains only its own bytes for a line that waits for a stalled reader", async () => {
  const pipe = join(testFolder(), "pipe");
  execFileSync("mkfifo", [pipe]);
  const fd = openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK);
  const stalled = Object.assign(Object.create(process.stdout) as typeof process.stdout, { fd });
  const spy = vi.spyOn(process, "stdout", "get").mockReturnValue(stalled);
  onTestFinished(() => {
    stdout.abandon();
    spy.mockRestore();
    closeSync(fd);
  });
  while (!stdout.hasQueuedOutput) stdout.write(LINE);
  const before = await bufferBytes();

  for (let line = 0; line < LINES; line += 1) {
    stdout.write(LINE);
    useUpSlab();
  }

  expect(stdout.dropped).toBe(0);
  expect(((await bufferBytes()) - before) / LINES).toBeLessThan(2 * LINE.length);
});
