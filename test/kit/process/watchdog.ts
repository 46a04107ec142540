import type { ChildProcess } from "node:child_process";
import { subscribe } from "node:diagnostics_channel";

import { onExit } from "./on-exit.ts";

/**
 * Lets Vitest's workers clean up if a signal ends the run. They exit when its main process does, but
 * its watchdog would first send them SIGKILL, and their servers would keep running.
 */
export function endWatchdogOnExit(): void {
  subscribe("child_process", (message) => {
    const { process: child } = message as { process: ChildProcess };
    child.once("spawn", () => {
      if (child.spawnargs.at(-1)?.endsWith("/watchdog.js") !== true) return;
      child.once(
        "exit",
        onExit(() => child.kill("SIGKILL")),
      );
    });
  });
}
