import { ConfigurationFileError } from "../../configuration/read-file.ts";
import { MAX_STALENESS_MS } from "../../session/policy.ts";
import { DatabaseError } from "../../store/redis/connection/database.ts";
import {
  applyJournals,
  RestoreError,
  type RestoreOptions,
  revokeEverything,
} from "../../store/redis/restore.ts";
import { StoreUnavailableError, UnsupportedSchemaError } from "../../store/store-error.ts";
import { CONFIRMATION } from "../common/arguments.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import type { Row } from "../common/print.ts";
import { readConfigured, type RedisSettings, withRedisSettings } from "../common/redis-settings.ts";

const REVOKE_ALL = `coatcheck restore --revoke-all --confirm "${CONFIRMATION}"`;

export interface RestoreFlags {
  readonly journal?: readonly string[];
  readonly revokeAll?: boolean;
  readonly confirm?: string;
}

export async function restoreRedis(flags: RestoreFlags): Promise<Row> {
  if ((flags.revokeAll === true) !== (flags.confirm === CONFIRMATION)) {
    throw new CommandError(EXIT.usage, `To log out all users, run: ${REVOKE_ALL}`);
  }
  return await withRedisSettings((settings) =>
    restore(settings, flags).catch(rethrowAsCommandError),
  );
}

async function restore(settings: RedisSettings, flags: RestoreFlags): Promise<Row> {
  const options = storeOptions(settings);
  if (flags.revokeAll === true) {
    return { revoked: "all sessions", replication: await revokeEverything(options) };
  }
  const { journalPath } = settings;
  const journals = flags.journal ?? (journalPath === undefined ? [] : [journalPath]);
  if (journals.length === 0) {
    throw new CommandError(
      EXIT.usage,
      `Name the revocation journals with --journal. If you have none, run: ${REVOKE_ALL}`,
    );
  }
  const { revocations, replication, newestEventsMs } = await applyJournals(options, journals);
  const newest = newestEventsMs.map((atMs) => (atMs === 0 ? "none" : new Date(atMs).toISOString()));
  return { journals, newest_events: newest, revocations_applied: revocations, replication };
}

/** Uses the authority's own limits, because lower ones would trim its log and audit trail. */
function storeOptions(settings: RedisSettings): RestoreOptions {
  const { url, credentials, namespace } = settings;
  const { keyring, ...limits } = readConfigured(settings);
  return {
    ...{ url, credentials, namespace, ...settings.redisSafety },
    // Redis records the highest bound that was ever granted, and this command grants none.
    maxStalenessMs: MAX_STALENESS_MS.min,
    keyring: () => keyring,
    logRetention: limits.logEvents,
    auditLength: settings.noAudit ? 0 : limits.auditEvents,
    auditRetentionMs: limits.auditRetentionMs,
  };
}

function rethrowAsCommandError(error: unknown): never {
  if (error instanceof RestoreError && error.isIncomplete) {
    throw new CommandError(
      EXIT.failed,
      `The revocation journal is incomplete: ${error.message}.\nThe backup may lack the same ` +
        "events, so revoked sessions could be valid again. A newer backup helps only if Redis was not " +
        `restarted or down around the time of the loss. Otherwise log out all users: ${REVOKE_ALL}`,
    );
  }
  if (error instanceof RestoreError || error instanceof UnsupportedSchemaError) {
    throw new CommandError(EXIT.failed, error.message);
  }
  if (error instanceof StoreUnavailableError) {
    throw new CommandError(EXIT.unavailable, `${error.message}. Run the command again.`);
  }
  const isUsageError = error instanceof ConfigurationFileError || error instanceof DatabaseError;
  throw isUsageError ? new CommandError(EXIT.usage, error.message) : error;
}
