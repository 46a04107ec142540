import type {
  ImportMappingCommand,
  ProviderIndexCommand,
  ProviderIndexResult,
} from "../commands/external-ids.ts";
import type { MemoryPartition } from "./partition/memory-partition.ts";

/**
 * Returns the session id of an import mapping. If `keepMs` is set, it also creates a missing
 * mapping to `sessionId`, and retains the mapping for at least that long.
 */
export function upsertImportMapping(
  partition: MemoryPartition,
  { mappingKey, keepMs, sessionId }: ImportMappingCommand,
): string | undefined {
  const nowMs = partition.now();
  const mappedId = partition.importMappings.read(mappingKey, nowMs);
  if (keepMs === undefined) return mappedId;
  const stored = mappedId ?? sessionId;
  if (stored !== undefined) partition.importMappings.write(mappingKey, stored, nowMs + keepMs);
  return stored;
}

/** Runs one step on a provider index. */
export function indexProvider(
  partition: MemoryPartition,
  command: ProviderIndexCommand,
): ProviderIndexResult {
  const { key } = command;
  const nowMs = partition.now();
  const logins = partition.providerLogins.read(key, nowMs) ?? new Map<string, number>();
  const latestMs = partition.providerLogouts.read(key, nowMs) ?? -Infinity;
  let sessionIds: readonly string[] = [];
  switch (command.step) {
    case "sample": {
      const { count, position } = command;
      const first = Math.floor(position * Math.ceil(logins.size / count)) * count;
      sessionIds = issuedUntil(logins, Infinity).slice(first, first + count);
      break;
    }
    case "add":
      logins.set(command.sessionId, command.issuedAtMs);
      partition.providerLogins.write(key, logins, nowMs + command.keepMs);
      break;
    case "logout":
      if (command.keepMs > 0 && command.issuedAtMs >= latestMs) {
        partition.providerLogouts.write(key, command.issuedAtMs, nowMs + command.keepMs);
      }
      sessionIds = issuedUntil(logins, command.issuedAtMs);
      break;
    case "remove":
      for (const sessionId of command.sessionIds) logins.delete(sessionId);
  }
  const isLoggedOut = command.step !== "remove" && command.issuedAtMs <= latestMs;
  return { isLoggedOut, size: logins.size, sessionIds };
}

/** Returns the sessions whose login is not later than `untilMs`, ordered as in a sorted set. */
function issuedUntil(logins: ReadonlyMap<string, number>, untilMs: number): string[] {
  return [...logins]
    .filter(([, issuedAtMs]) => issuedAtMs <= untilMs)
    .sort(([a, aMs], [b, bMs]) => (aMs < bMs || (aMs === bMs && a < b) ? -1 : 1))
    .map(([sessionId]) => sessionId);
}
