import { type Chain, expiryWarning, fileChains } from "../../base/certificate-expiry.ts";
import { advise, type Finding, ok } from "../../store/redis/doctor/finding.ts";
import { CertificateError, readCertificates } from "../../transport/certificate-files.ts";

const CHECK = "certificates";

/** The paths of a certificate file and of the CA file that goes with it. */
type Paths = readonly [cert: string | undefined, ca: string | undefined];

/** Checks the expiry of files and of served chains. Without TLS, there is no finding. */
export function checkCertificates(
  files: readonly Paths[],
  served: readonly Chain[],
  nowMs: number,
): readonly Finding[] {
  const problems = new Set<string>();
  function read(path: string | undefined): Buffer | undefined {
    try {
      return path === undefined ? undefined : readCertificates(path);
    } catch (error) {
      if (!(error instanceof CertificateError)) throw error;
      problems.add(`${error.message}. Its expiry is unknown`);
      return undefined;
    }
  }
  const chains = [
    ...files.flatMap(([cert, ca]) => fileChains([cert, read(cert)], [ca, read(ca)])),
    ...served.toSorted((a, b) => a.source.localeCompare(b.source)),
  ];
  const warnings = chains.flatMap((chain) => expiryWarning(chain, nowMs)?.message ?? []);
  const findings = [...new Set([...problems, ...warnings])].map((each) => advise(CHECK, each));
  if (findings.length > 0 || chains.length === 0) return findings;
  const sources = new Set(chains.map(({ source }) => source));
  return [ok(CHECK, `none expires soon (files and servers checked: ${sources.size})`)];
}
