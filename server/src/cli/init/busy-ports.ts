import { createServer } from "node:net";

import { listenersOf } from "./layout.ts";
import type { SetupOptions } from "./plan-setup.ts";

export async function busyPortWarnings({ members }: SetupOptions): Promise<string[]> {
  const warnings: string[] = [];
  for (const { address, port, option } of members.flatMap(listenersOf)) {
    if (!(await isBusy(address, port))) continue;
    warnings.push(
      `Port ${port} is in use. Stop the program that uses it, or write a new setup with ${option}.`,
    );
  }
  return warnings;
}

async function isBusy(address: string, port: number): Promise<boolean> {
  return await new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once("error", ({ code }: NodeJS.ErrnoException) => {
      resolve(code === "EADDRINUSE");
    });
    server.listen(port, address, () => {
      server.close(() => {
        resolve(false);
      });
    });
  });
}
