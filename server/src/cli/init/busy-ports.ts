import { createServer } from "node:net";

import type { SetupOptions } from "./plan-setup.js";

export async function busyPortWarnings({ instances, redisPort }: SetupOptions): Promise<string[]> {
  const choices = [
    ...instances.map(({ port }) => ({ port, option: "--ports" })),
    ...instances.map(({ healthPort: port }) => ({ port, option: "--health-ports" })),
    { port: redisPort, option: "--redis-port" },
  ];
  const warnings: string[] = [];
  for (const { port, option } of choices) {
    if (!(await isBusy(port))) continue;
    warnings.push(
      `Port ${port} is in use. Stop the program that uses it, or write a new setup with ${option}.`,
    );
  }
  return warnings;
}

async function isBusy(port: number): Promise<boolean> {
  return await new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once("error", ({ code }: NodeJS.ErrnoException) => {
      resolve(code === "EADDRINUSE");
    });
    server.listen(port, "127.0.0.1", () => {
      server.close(() => {
        resolve(false);
      });
    });
  });
}
