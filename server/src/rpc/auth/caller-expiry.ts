import type { TLSSocket } from "node:tls";

import { peerCertificates } from "../../base/certificate-expiry.ts";
import type { Clock } from "../../base/clock.ts";
import type { CallerDirectory } from "../../configuration/callers/caller-directory.ts";
import { parsePeerNames } from "../../configuration/callers/peer-names.ts";
import type { CertificateFiles } from "../../transport/certificate-files.ts";

/** A check adds about a fifth to a handshake, so a storm of reconnections is only sampled. */
const INTERVAL_MS = 50;
const BURST_MS = 100 * INTERVAL_MS;

/**
 * Returns a listener for handshakes. An open connection says nothing about a caller's current
 * certificate, but has a maximum age. Warnings are per configured caller, whatever the fleet's size.
 */
export function callerExpiryCheck(
  files: CertificateFiles,
  callers: () => CallerDirectory | undefined,
  clock: Clock,
): (socket: TLSSocket) => void {
  let nextMs = -Infinity;
  return (socket) => {
    if (clock.monotonicMs() <= nextMs) return;
    nextMs = Math.max(nextMs, clock.monotonicMs() - BURST_MS) + INTERVAL_MS;
    const certificates = peerCertificates(socket, files.current.ca);
    const caller = callers()?.findByPeer(parsePeerNames(certificates[0]?.subjectAltName));
    const source = caller === undefined ? "a client" : `the caller ${caller.name}`;
    files.expiry.check({ source, certificates }, socket.remoteAddress);
  };
}
