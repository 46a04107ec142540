/*
 * Kubernetes puts the address of every Service of a namespace into the environment of every pod,
 * under the Service's name: a Service called "coatcheck" gives
 * COATCHECK_PORT=tcp://10.3.104.46:7443 and seven more, one called "coatcheck-metrics" the same
 * with METRICS in the names
 * (https://kubernetes.io/docs/concepts/services-networking/service/#environment-variables).
 */

const KINDS: readonly (readonly [name: RegExp, value: RegExp])[] = [
  [/_SERVICE_HOST$/, /^[0-9a-fA-F.:]+$/],
  [/_SERVICE_PORT(_[A-Z0-9_]+)?$/, /^\d{1,5}$/],
  [/_PORT(_\d+_(TCP|UDP|SCTP))?$/, /^(tcp|udp|sctp):\/\//],
  [/_PORT_\d+_(TCP|UDP|SCTP)_(PROTO|PORT|ADDR)$/, /^(tcp|udp|sctp|\d{1,5}|[0-9a-fA-F.:]+)$/],
];

/**
 * True if Kubernetes set this variable for a Service. The value is checked as well as the name,
 * because COATCHECK_PORT=7443, for example, is an operator's mistake and must be reported.
 */
export function isServiceLink(name: string, value: string | undefined): boolean {
  return KINDS.some(([names, values]) => names.test(name) && values.test(value ?? ""));
}
