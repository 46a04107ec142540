import type { Redis } from "ioredis";

import type { Clock } from "../../../base/clock.ts";
import { replyCode } from "../connection/redis-error.ts";
import { countReplicas } from "../connection/replica-declaration.ts";
import type { PrimaryState } from "../connection/stale-primary.ts";

/** INFO fields or CONFIG settings, by name. */
type Settings = ReadonlyMap<string, string>;

/** The information that the checks need from one Redis node. */
export interface NodeState extends PrimaryState {
  readonly address: string;
  /** True if the user's ACL denies CONFIG GET, and false if the server itself lacks or blocks it. */
  readonly isConfigDenied: boolean;
  /** Undefined if the Redis user may not run ACL WHOAMI. */
  readonly user: string | undefined;
  /** The node's clock minus this machine's clock, in ms. */
  readonly offsetMs: number;
}

/** Reads everything that the checks need from one Redis node. */
export async function readNodeState(node: Redis, clock: Clock): Promise<NodeState> {
  const info = await node.info();
  const sentAtMs = clock.wallMs();
  const [seconds, micros] = await node.time();
  const midpointMs = (sentAtMs + clock.wallMs()) / 2;
  const config = await node.config("GET", "*").catch(refusalCode);
  const user = await node.acl("WHOAMI").then(String, ifRefused);
  return {
    address: addressOf(node),
    info: parseInfo(info),
    config: parseConfig(config),
    isConfigDenied: config === "NOPERM",
    replicas: countReplicas(info),
    lagsMs: parseLags(info),
    user,
    offsetMs: Number(seconds) * 1000 + Number(micros) / 1000 - midpointMs,
  };
}

export function addressOf({ options }: Redis): string {
  return `${options.host ?? ""}:${options.port ?? ""}`;
}

/** Returns the code with which Redis refused a command, and rethrows a timeout or disconnect. */
function refusalCode(error: unknown): string {
  const code = replyCode(error);
  if (code === undefined) throw error;
  return code;
}

export function ifRefused(error: unknown): undefined {
  refusalCode(error);
}

export function parseInfo(text: string): Settings {
  const lines = text.split("\r\n").filter((line) => line.includes(":"));
  return new Map(lines.map((line) => splitOnce(line)));
}

/** Redis reports the lag in whole seconds. A server that omits it counts as having no lag. */
function parseLags(info: string): readonly number[] {
  const online = info.match(/state=online.*/g) ?? [];
  return online.map((line) => 1_000 * Number(/,lag=(\d+)/.exec(line)?.[1] ?? 0));
}

function splitOnce(line: string): [string, string] {
  const colon = line.indexOf(":");
  return [line.slice(0, colon), line.slice(colon + 1)];
}

function parseConfig(reply: unknown): Settings {
  const list: readonly unknown[] = Array.isArray(reply) ? reply : [];
  const config = new Map<string, string>();
  for (let position = 0; position + 1 < list.length; position += 2) {
    config.set(String(list[position]), String(list[position + 1]));
  }
  return config;
}
