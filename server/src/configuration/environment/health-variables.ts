import { cleanValue, isOff } from "../values.ts";

/*
 * The variables that the container's health check reads. The check runs every few seconds, so this
 * module must not load a library.
 */

/** The default of `COATCHECK_LISTEN`. */
export const DEFAULT_ADDRESS = "127.0.0.1:7443";

/** The unvalidated addresses of an authority instance, and whether it serves gRPC over TLS. */
interface HealthVariables {
  readonly listen: string;
  readonly healthListen: string | undefined;
  readonly hasTls: boolean;
}

export function readHealthVariables(): HealthVariables {
  const healthListen = read("COATCHECK_HEALTH_LISTEN");
  return {
    listen: read("COATCHECK_LISTEN") ?? DEFAULT_ADDRESS,
    healthListen: isOff(healthListen ?? "") ? undefined : healthListen,
    hasTls: read("COATCHECK_TLS_CERT") !== undefined,
  };
}

function read(name: string): string | undefined {
  // The first name of an env file can begin with a byte-order mark.
  const value = process.env[name] ?? process.env[`\ufeff${name}`];
  return value === undefined ? undefined : cleanValue(value);
}
