import type { Request, Response } from "express";

/** Sends server-sent events until the session ends, even if another shop instance revokes it. */
export function feed(req: Request, res: Response): void {
  const { signal } = req.coatcheck.follow();
  res.set("cache-control", "no-store, no-transform"); // Compression would hold the events back.
  res.writeHead(200, { "content-type": "text/event-stream" });

  function send(): void {
    // Skip events for a browser that is not reading, so that they do not accumulate in memory.
    if (res.writableNeedDrain) return;
    res.write(`data: The shop's clock says ${new Date().toISOString().slice(11, 19)} UTC.\n\n`);
  }
  function stop(): void {
    clearInterval(timer);
    res.end();
  }

  const timer = setInterval(send, 1_000);
  signal.addEventListener("abort", stop);
  res.on("close", stop);
  if (signal.aborted || res.destroyed) stop();
  else send();
}
