import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { onTestFinished } from "vitest";

/** Creates an empty folder for the running test. Unlike `deployment.folder()`, loads no server. */
export function testFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "coatcheck-"));
  onTestFinished(() => {
    rmSync(folder, { recursive: true });
  });
  return folder;
}
