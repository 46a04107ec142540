import { expiryWarning, fileChains } from "#server/base/certificate-expiry.ts";
import { expect, it } from "vitest";

import { DatedCa, dateOf, DAY_MS, type Days, TODAY_MS } from "../../../kit/tls/dated-ca.ts";
import { rawNames } from "../../../kit/tls/x509.ts";

const ca = new DatedCa();
const other = new DatedCa("other");
const leaf = ca.issue("DNS:a", [0, 90]).cert;
const ENDING: Days = [-80, 10];

/** Returns the first sentence of each warning. */
function warnings(cert: string, bundle: string, nowMs = TODAY_MS): string[] {
  return fileChains(["a.pem", Buffer.from(cert)], ["ca.pem", Buffer.from(bundle)]).flatMap(
    (chain) => expiryWarning(chain, nowMs)?.message.split(". Renew")[0] ?? [],
  );
}

it.each([
  { life: 365, from: 335 },
  { life: 90, from: 60 },
  { life: 9, from: 6 },
  { life: 3 / 24, from: 2 / 24 },
])("warns about a certificate for $life days from day $from", ({ life, from }) => {
  const { cert } = ca.issue("DNS:a", [0, life]);
  const fromMs = TODAY_MS + from * DAY_MS;

  expect(warnings(cert, ca.certificate(), fromMs - 1)).toEqual([]);
  expect(warnings(cert, ca.certificate(), fromMs)).toEqual([
    `a.pem: the certificate "DNS:a" expires at ${dateOf(life)}`,
  ]);
});

it("says that a certificate has expired", () => {
  expect(warnings(leaf, ca.certificate(), TODAY_MS + 90 * DAY_MS)).toEqual([
    `a.pem: the certificate "DNS:a" expired at ${dateOf(90)}`,
  ]);
});

it.each([
  ["an old copy of the CA first", ca.certificate(ENDING) + ca.certificate()],
  ["an expired copy of the CA last", ca.certificate() + ca.certificate([-80, -1])],
  ["an unrelated CA", other.certificate(ENDING) + ca.certificate()],
])("ignores a bundle with %s", (_, bundle) => {
  expect(warnings(leaf, bundle)).toEqual([]);
});

it("ignores an old path through another root if the CA itself is trusted", () => {
  const bundle = other.certificate(ENDING) + ca.certificate();

  expect(warnings(leaf + ca.certificate(ENDING, other), bundle)).toEqual([]);
});

it("finds the issuer beside a longer-lived CA of the same name", () => {
  expect(warnings(leaf, new DatedCa().certificate() + ca.certificate(ENDING))).toEqual([
    `a.pem: the CA "CN=dated" expires at ${dateOf(10)}`,
  ]);
});

it("warns about an intermediate certificate", () => {
  expect(warnings(leaf + ca.certificate(ENDING, other), other.certificate())).toEqual([
    expect.stringContaining(`"CN=dated" expires at ${dateOf(10)}`),
  ]);
});

it("warns about a bundle whose last CA expires", () => {
  expect(warnings(leaf, other.certificate([-80, 5]) + other.certificate(ENDING))).toEqual([
    `ca.pem: the CA "CN=other" expires at ${dateOf(10)}`,
  ]);
});

it("shortens a name, and removes its control characters", () => {
  const { cert } = ca.issue(rawNames([["DNS", `\u001b[2J\n${"a".repeat(5000)}`]]), ENDING);
  const bundle = new DatedCa("a\u202eb").certificate(ENDING);

  expect(warnings(cert, bundle)).toEqual([
    expect.stringMatching(/^[ -~]{200,300}$/),
    `ca.pem: the CA "CN=a·b" expires at ${dateOf(10)}`,
  ]);
});
