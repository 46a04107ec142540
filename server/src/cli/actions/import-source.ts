import { silentLog } from "../../base/log.ts";
import { readRedisLogin } from "../../configuration/environment/redis-login.ts";
import { redisCredentials } from "../../configuration/redis-credentials.ts";
import { parseRedisUrl } from "../../store/redis/connection/redis-url.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { ForeignRedis, replaceVariablesWithFlags } from "../import/foreign-redis.ts";

/** The options of `import` that say how to connect to the source Redis. */
export interface SourceOptions {
  readonly from: string;
  readonly fromPasswordFile?: string;
  readonly fromCa?: string;
  readonly fromCert?: string;
  readonly fromKey?: string;
  readonly fromServerName?: string;
  readonly fromSentinelUser?: string;
  readonly fromSentinelPasswordFile?: string;
}

/** Creates the client for the source Redis. Throws a `CommandError` if an option is unusable. */
export function createSourceRedis(options: SourceOptions): ForeignRedis {
  try {
    const target = parseRedisUrl(options.from);
    if ((target.password ?? "") !== "") {
      refuse(
        "The URL in --from must not contain a password, because other users of this machine can read command arguments. Use --from-password-file.",
      );
    }
    const variables = {
      COATCHECK_REDIS_URL: options.from,
      COATCHECK_REDIS_PASSWORD_FILE: options.fromPasswordFile,
      COATCHECK_REDIS_CA: options.fromCa,
      COATCHECK_REDIS_CERT: options.fromCert,
      COATCHECK_REDIS_KEY: options.fromKey,
      COATCHECK_REDIS_SERVER_NAME: options.fromServerName,
      COATCHECK_REDIS_SENTINEL_USER: options.fromSentinelUser,
      COATCHECK_REDIS_SENTINEL_PASSWORD_FILE: options.fromSentinelPasswordFile,
    };
    const files = readRedisLogin(variables, refuse);
    return new ForeignRedis(target, redisCredentials(files, silentLog));
  } catch (error) {
    return refuse(replaceVariablesWithFlags(error instanceof Error ? error.message : ""));
  }
}

function refuse(message: string): never {
  throw new CommandError(EXIT.usage, message);
}
