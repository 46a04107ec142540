import { formatDuration } from "../../base/duration.ts";
import type { EnvironmentSettings } from "./read-environment.ts";

/**
 * Returns a notice if only idle sessions are evicted. `init` writes both eviction settings, so an
 * operator who removed one of them may believe that no session is deleted.
 */
export function evictionNotice(settings: EnvironmentSettings): string | undefined {
  const { redisUrl, evictUnusedAfterMs, evictIdleAfterMs } = settings;
  if (
    redisUrl === undefined ||
    evictUnusedAfterMs !== undefined ||
    evictIdleAfterMs === undefined
  ) {
    return undefined;
  }
  return (
    "eviction is still on without COATCHECK_EVICT_UNUSED_SESSIONS_AFTER: if Redis stays short of " +
    "memory, sessions without a subject, such as carts, are deleted once they have been idle for " +
    `${formatDuration(evictIdleAfterMs)}. To turn that off, set ` +
    "COATCHECK_EVICT_IDLE_SESSIONS_AFTER=off on every instance"
  );
}
