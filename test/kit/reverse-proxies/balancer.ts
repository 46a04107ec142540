import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { docsCodeBlock } from "../docs/code-blocks.ts";
import { freePort } from "../process/free-port.ts";
import { eventually } from "../time/eventually.ts";
import { launch, type Scope } from "./start-proxy.ts";

/**
 * Starts nginx with the block of docs/operations/sticky-sessions.md in front of the given origins,
 * and returns its own origin. With `"random"`, nginx's `random` takes the place of the hash.
 */
export async function startBalancer(
  scope: Scope,
  origins: readonly string[],
  routing: "hash" | "random" = "hash",
): Promise<string> {
  const port = await freePort();
  const servers = origins.map((origin) => `server ${new URL(origin).host};\n`);
  const recipe = docsCodeBlock("sticky-sessions.md", "upstream")
    .replace("127.0.0.1:8080", `127.0.0.1:${port}`)
    .replace(/(?: +server \S+;\n)+/, servers.join(""));
  const file = join(mkdtempSync(join(scope.folder, "balancer")), "nginx.conf");
  writeFileSync(
    file,
    `pid nginx.pid; error_log stderr; events {}
    http {
      access_log off;
      client_body_temp_path tmp; proxy_temp_path tmp;
      fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
      ${routing === "hash" ? recipe : recipe.replace(/hash .*;/, "random;")}
    }`,
  );
  const child = launch("nginx", file, port);
  scope.defer(() => child.kill());
  const origin = `http://127.0.0.1:${port}`;
  await eventually(async () => child.hasEnded || (await fetch(origin, { method: "HEAD" })));
  if (child.hasEnded) throw new Error(`nginx did not start: ${child.stderr}`);
  return origin;
}
