import { randomUUID } from "node:crypto";
import { connect } from "node:net";

import { eventually } from "../../test/kit/time/eventually.ts";
import type { BenchRedis } from "../runner/servers.ts";

/** A command as a client sent it. Each character of a word is one byte. */
export interface RedisCommand {
  readonly words: readonly string[];
}

const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", a: "\x07", b: "\b" };

/** Lists the commands that clients send during `work`. ioredis's own MONITOR leaves bytes escaped. */
export async function commandsDuring(
  redis: BenchRedis,
  work: () => Promise<unknown>,
): Promise<RedisCommand[]> {
  const socket = connect(redis.port, "127.0.0.1").setEncoding("latin1");
  let text = "";
  socket.on("data", (chunk: string) => (text += chunk)).on("error", console.error);
  try {
    const { username, password } = new URL(redis.url);
    const opening = [...(password === "" ? [] : [`AUTH ${username} ${password}`]), "MONITOR"];
    socket.write(opening.map((command) => `${command}\r\n`).join(""));
    const replies = "+OK\r\n".repeat(opening.length);
    await eventually(() => text.startsWith(replies));
    await work();
    const marker = await redis.admin.echo(randomUUID());
    await eventually(() => text.includes(marker));
  } finally {
    socket.destroy();
  }
  return text
    .split("\r\n")
    .filter((line) => !/^\S+ \[\d+ lua\]/.test(line))
    .map((line) => ({ words: (line.match(/"(?:[^"\\]|\\.)*"/g) ?? []).map(unquote) }))
    .filter(({ words }) => words.length > 0);
}

function unquote(word: string): string {
  return word
    .slice(1, -1)
    .replaceAll(/\\(x..|.)/g, (_escape, code: string) =>
      code.length === 1 ? (ESCAPES[code] ?? code) : String.fromCharCode(Number(`0${code}`)),
    );
}
