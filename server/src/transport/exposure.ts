import { isLoopback, type ListenAddress } from "../base/address.ts";

/** The settings that determine who can reach an authority and how it is protected. */
interface Exposure {
  readonly listen: ListenAddress;
  readonly storeKind: "memory" | "redis";
  readonly hasTls: boolean;
  readonly hasCallers: boolean;
  readonly dangerousPlaintext: boolean;
}

/** The protections that an authority lacks. A field is true if that protection is missing. */
interface MissingProtections {
  readonly store: boolean;
  readonly tls: boolean;
  readonly callers: boolean;
}

/**
 * Reports which protections are missing for a non-loopback address: a shared store, TLS and
 * configured callers. `dangerousPlaintext` waives TLS, and without TLS also the callers, for
 * deployments in which a proxy provides both (S-25).
 */
export function missingProtections(exposure: Exposure): MissingProtections {
  const { listen, storeKind, hasTls, hasCallers, dangerousPlaintext } = exposure;
  const isExposed = !isLoopback(listen.host);
  return {
    store: isExposed && storeKind === "memory",
    tls: isExposed && !hasTls && !dangerousPlaintext,
    callers: isExposed && !hasCallers && (hasTls || !dangerousPlaintext),
  };
}

/** Throws if the authority would listen on a non-loopback address without protection. */
export function refuseExposure(exposure: Exposure): void {
  const { host } = exposure.listen;
  const missing = missingProtections(exposure);
  if (missing.store) {
    throw new RangeError(
      `Cannot listen on ${host}: with the memory store, only loopback addresses are allowed. ` +
        "Use Redis or listen on 127.0.0.1",
    );
  }
  if (missing.tls) {
    throw new RangeError(
      `Cannot listen on ${host}: without TLS, only loopback addresses are allowed. Configure ` +
        "a certificate and key, or listen on 127.0.0.1",
    );
  }
  if (missing.callers) {
    throw new RangeError(
      `Cannot listen on ${host}: without configured callers, only loopback addresses are ` +
        "allowed. Add a callers section to the configuration file (COATCHECK_CONFIG)",
    );
  }
}

/** The settings that determine who can read the metrics. */
interface MetricsExposure {
  readonly listen: ListenAddress;
  /** True if clients must present a verified certificate. */
  readonly hasClientCertificates: boolean;
  readonly dangerousPlaintext: boolean;
}

/**
 * Returns true if metrics must be served over mutual TLS. On loopback they are plaintext. Throws if
 * other machines could read them in plaintext, unless `dangerousPlaintext` is set (S-25, S-30).
 */
export function isMetricsTls(exposure: MetricsExposure): boolean {
  const { listen, hasClientCertificates, dangerousPlaintext } = exposure;
  if (isLoopback(listen.host)) {
    return false;
  }
  if (!hasClientCertificates && !dangerousPlaintext) {
    throw new RangeError(
      `Cannot serve metrics on ${listen.host}: without client certificates, only loopback ` +
        "addresses are allowed. Set COATCHECK_TLS_CLIENT_CA, or COATCHECK_DANGEROUS_PLAINTEXT=1 " +
        "if something else protects the port",
    );
  }
  return hasClientCertificates;
}
