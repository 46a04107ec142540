import type { Request, Response } from "express";

/** Sends server-sent events. The adapter closes them when the session ends, on any shop instance. */
export function feed(_req: Request, res: Response): void {
  res.set("cache-control", "no-store, no-transform"); // Compression would hold the events back.
  res.writeHead(200, { "content-type": "text/event-stream" });

  function send(): void {
    // Skip events for a browser that is not reading, so that they do not accumulate in memory.
    if (res.writableNeedDrain) return;
    res.write(`data: The shop's clock says ${new Date().toISOString().slice(11, 19)} UTC.\n\n`);
  }

  if (res.destroyed) return;
  const timer = setInterval(send, 1_000);
  res.on("close", () => {
    clearInterval(timer);
  });
  send();
}
