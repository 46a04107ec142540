import { type AddressInfo, connect, createServer, type Socket } from "node:net";

import { onTestFinished } from "vitest";

/** Replaces a command, given as its words, before Redis receives it. */
export type Rewrite = (words: readonly string[]) => readonly string[];

/**
 * Starts a proxy that makes a real Redis behave like a provider's, and returns its URL. It stops
 * with the current test.
 */
export async function startProviderProxy(port: number, rewrite: Rewrite): Promise<string> {
  const clients = new Set<Socket>();
  const server = createServer({ noDelay: true }, (client) => {
    const redis = connect({ port, host: "127.0.0.1", noDelay: true });
    let pending = "";
    clients.add(client);
    client.setEncoding("latin1").on("data", (text: string) => {
      pending += text;
      for (let next = parse(pending); next !== undefined; next = parse(pending)) {
        pending = pending.slice(next.length);
        const words = rewrite(next.words).map((word) => `$${word.length}\r\n${word}\r\n`);
        redis.write(`*${words.length}\r\n${words.join("")}`, "latin1");
      }
    });
    redis.pipe(client);
    client.on("error", () => undefined).on("close", () => redis.destroy());
    redis.on("error", () => undefined).on("close", () => client.destroy());
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  onTestFinished(async () => {
    for (const client of clients) client.destroy();
    await new Promise((resolve) => server.close(resolve));
  });
  return `redis://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Reads the first command of a text. Returns undefined if it is not complete yet. */
function parse(text: string): { words: string[]; length: number } | undefined {
  let length = 0;
  function readSize(): number {
    const end = text.indexOf("\r\n", length);
    const size = end < 0 ? NaN : Number(text.slice(length + 1, end));
    length = end + 2;
    return size;
  }
  const words: string[] = [];
  for (let left = readSize(); left !== 0; left -= 1) {
    const size = readSize();
    if (!(left > 0 && length + size + 2 <= text.length)) return undefined;
    words.push(text.slice(length, length + size));
    length += size + 2;
  }
  return { words, length };
}

/**
 * Runs Lua statements before every call that a script makes. They can change `words`, or return a
 * reply instead. The `redis.acl_check_cmd` function is not affected.
 */
export function beforeScriptCalls(statements: string): Rewrite {
  const prelude = `
    local real = redis
    local function guarded(run)
      return function(...) local words = { ... }; ${statements}; return run(unpack(words)) end
    end
    local redis = setmetatable(
      { call = guarded(real.call), pcall = guarded(real.pcall) }, { __index = real })`;
  return (words) => words.map((word) => word.replace(/^#!lua.*/, `$&${prelude}`));
}

/** Changes the replies to INFO with Lua's `string.gsub`, but not inside scripts. */
export function editInfo(pattern: string, replacement: string): Rewrite {
  const script = "return (string.gsub(redis.call('INFO', unpack(ARGV, 3)), ARGV[1], ARGV[2]))";
  return ([name = "", ...rest]) =>
    name.toUpperCase() === "INFO"
      ? ["EVAL", script, "0", pattern, replacement, ...rest]
      : [name, ...rest];
}
