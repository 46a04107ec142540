/** The subject alternative names of a verified client certificate. */
export interface PeerNames {
  readonly uris: readonly string[];
  /** The DNS names, in lower case. */
  readonly dnsNames: readonly string[];
}

const NO_NAMES: PeerNames = { uris: [], dnsNames: [] };

// Matches one entry of "DNS:a.example, URI:spiffe://x/y, IP Address:127.0.0.1". Node quotes a value
// with commas, quotes or unusual characters as a JSON string, so one name cannot pose as two.
const ENTRY = /([A-Za-z ]+):("(?:[^"\\]|\\.)*"|[^",]*)(?:, |$)/y;

/**
 * Parses subject alternative names in the format of Node's TLS module. The subject's common name is
 * ignored because it is untyped: a person's name could not be told from a host name. If the string
 * cannot be parsed completely, no names are returned.
 */
export function parsePeerNames(subjectAltName: string | undefined): PeerNames {
  const uris: string[] = [];
  const dnsNames: string[] = [];
  const text = subjectAltName ?? "";
  ENTRY.lastIndex = 0;
  while (ENTRY.lastIndex < text.length) {
    const [, kind, value = ""] = ENTRY.exec(text) ?? [];
    if (kind === undefined) {
      return NO_NAMES;
    }
    // Skip quoted values, because the configuration does not allow such names.
    if (value.startsWith('"')) continue;
    if (kind === "URI") uris.push(value);
    if (kind === "DNS") dnsNames.push(value.toLowerCase());
  }
  return { uris, dnsNames };
}
