import { silentLog } from "../../base/log.ts";
import {
  EnvironmentError,
  type EnvironmentSettings,
  readEnvironment,
  readEnvironmentWarnings,
} from "../../configuration/environment/read-environment.ts";
import type { Limits } from "../../configuration/limits.ts";
import { openSettings } from "../../configuration/live-settings.ts";
import { PasswordFileError, redisCredentials } from "../../configuration/redis-credentials.ts";
import { limitsOf, type Settings } from "../../configuration/settings.ts";
import type { RedisCredentials } from "../../store/redis/connection/login.ts";
import { parseRedisUrl } from "../../store/redis/connection/redis-url.ts";
import { InspectionError } from "../../store/redis/connection/with-client.ts";
import { CertificateError } from "../../transport/certificate-files.ts";
import { CommandError, EXIT } from "./exit.ts";
import { warn } from "./print.ts";

/** The authority's settings, for a command that connects directly to its Redis. */
export interface RedisSettings extends EnvironmentSettings {
  readonly url: string;
  readonly credentials: () => RedisCredentials;
}

/** Runs `work` with the settings in the environment, and turns failures into exit codes. */
export async function withRedisSettings<Result>(
  work: (settings: RedisSettings) => Promise<Result>,
): Promise<Result> {
  try {
    const settings = readEnvironment();
    for (const warning of readEnvironmentWarnings()) warn(warning);
    const url = readUrl(settings.redisUrl);
    const credentials = redisCredentials(settings.redisLogin, silentLog);
    return await work({ ...settings, url, credentials });
  } catch (error) {
    if (error instanceof InspectionError) throw new CommandError(EXIT.unavailable, error.message);
    const isUsageError =
      error instanceof EnvironmentError ||
      error instanceof PasswordFileError ||
      error instanceof CertificateError;
    throw isUsageError ? new CommandError(EXIT.usage, error.message) : error;
  }
}

/** Reads the authority's limits and encryption keys from its configuration file, if it has one. */
export function readConfigured({
  configurationPath: path,
}: RedisSettings): Limits & Pick<Settings, "keyring"> {
  const { current } = openSettings({ path, policies: {}, log: silentLog });
  return { ...limitsOf(current), keyring: current.keyring };
}

function readUrl(url: string | undefined): string {
  if (url === undefined) {
    throw new CommandError(
      EXIT.usage,
      "COATCHECK_REDIS_URL is not set. Set it to the authority's Redis, such as redis://127.0.0.1:6379.",
    );
  }
  try {
    parseRedisUrl(url);
  } catch (error) {
    throw new CommandError(EXIT.usage, error instanceof Error ? error.message : "");
  }
  return url;
}
