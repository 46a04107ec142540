import { isLoopback, type ListenAddress } from "../base/listen-address.js";

/** The facts that decide who can reach an authority, and what they can do there. */
interface Exposure {
  readonly listen: ListenAddress;
  readonly storeKind: "memory" | "redis";
  readonly hasTls: boolean;
  readonly hasCallers: boolean;
  readonly dangerousPlaintext: boolean;
}

/** The protections that an authority lacks; none where every one is false. */
interface LackingProtection {
  readonly store: boolean;
  readonly tls: boolean;
  readonly callers: boolean;
}

/**
 * Tells which protections are missing where more than this machine can reach an authority:
 * a store that others can share, TLS, and callers to tell apart. `dangerousPlaintext`
 * stands for the latter two where something in front of the authority sees to them (S-25).
 */
export function lackingProtection(exposure: Exposure): LackingProtection {
  const { listen, storeKind, hasTls, hasCallers, dangerousPlaintext } = exposure;
  const isExposed = !isLoopback(listen.host);
  return {
    store: isExposed && storeKind === "memory",
    tls: isExposed && !hasTls && !dangerousPlaintext,
    callers: isExposed && !hasCallers && (hasTls || !dangerousPlaintext),
  };
}

/** Throws where an authority would be reached by more than this machine unprotected. */
export function refuseExposure(exposure: Exposure): void {
  const { host } = exposure.listen;
  const lacks = lackingProtection(exposure);
  if (lacks.store) {
    throw new RangeError(
      `Cannot listen on ${host}: with the memory store, only loopback addresses are allowed. ` +
        "Use Redis or listen on 127.0.0.1",
    );
  }
  if (lacks.tls) {
    throw new RangeError(
      `Cannot listen on ${host}: without TLS, only loopback addresses are allowed. Configure ` +
        "a certificate and key, or listen on 127.0.0.1",
    );
  }
  if (lacks.callers) {
    throw new RangeError(
      `Cannot listen on ${host}: without configured callers, only loopback addresses are ` +
        "allowed. Add a callers section to the configuration file (COATCHECK_CONFIG)",
    );
  }
}

/** The facts that decide who can read the metrics. */
interface MetricsExposure {
  readonly listen: ListenAddress;
  /** True if clients must show a certificate that was verified. */
  readonly hasClientCertificates: boolean;
  readonly dangerousPlaintext: boolean;
}

/**
 * Decides if metrics are served over TLS, to clients with a certificate only. This
 * machine reads them in plaintext. Throws where others would, and nobody said that
 * something in front sees to it (S-25, S-30).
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
