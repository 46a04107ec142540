import { createPrivateKey, X509Certificate, generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { silentLog } from "#server/base/log.ts";
import {
  CertificateFiles,
  readCertificates,
  readIdentity,
} from "#server/transport/certificate-files.ts";
import { startMonitoringListener } from "#server/transport/monitoring-listener.ts";
import { afterAll, describe, expect, it } from "vitest";

import { TestCa } from "../../../kit/tls/certificates.ts";

const ca = new TestCa();
const { cert, key, certPath, keyPath } = ca.issue({ names: "DNS:localhost" });

afterAll(() => {
  ca.remove();
});

function write(name: string, content: string | Buffer): string {
  const path = join(ca.folder, name);
  writeFileSync(path, content);
  return path;
}

describe("PEM files", () => {
  it.each<[string, (pem: string) => string | Buffer]>([
    ["a byte-order mark and CRLF", (pem) => `\ufeff${pem.replaceAll("\n", "\r\n")}`],
    ["UTF-16", (pem) => Buffer.from(`\ufeff${pem}`, "utf16le")],
    ["indentation", (pem) => pem.replaceAll(/^/gm, "  ")],
  ])("are read with %s", (_, save) => {
    const paths = [write("cert", save(String(cert))), write("key", save(String(key)))] as const;

    expect(readIdentity(...paths)).toEqual({ cert, key });
  });

  it("are read if each part of a bundle has a byte-order mark", () => {
    const bundle = write("bundle", `\ufeff${String(cert)}\ufeff${String(ca.cert)}`);

    expect(readCertificates(bundle)).toEqual(Buffer.concat([cert, ca.cert]));
  });

  it("are refused if a certificate in UTF-8 was appended to one in UTF-16", () => {
    const marked = Buffer.from(`\ufeff${String(cert)}`, "utf16le");
    const bundle = write("mixed", Buffer.concat([marked, ca.cert]));

    expect(() => readCertificates(bundle)).toThrow("after a part in UTF-16: save it all as UTF-8");
  });

  it.each(["pkcs8", "sec1"] as const)("name the passphrase of a key in %s", (type) => {
    const options = { type, format: "pem", cipher: "aes-128-cbc", passphrase: "hunter2" } as const;
    const path = write("key", createPrivateKey(key).export(options));

    expect(() => readIdentity(certPath, path)).toThrow(
      `${path}: it is encrypted with a passphrase`,
    );
  });

  it("name DER as the cause", () => {
    const derKey = write("key", createPrivateKey(key).export({ type: "pkcs8", format: "der" }));
    const derCert = write("cert", new X509Certificate(cert).raw);

    expect(() => readIdentity(certPath, derKey)).toThrow("it is binary (DER or PKCS#12)");
    expect(() => readCertificates(derCert)).toThrow("it is binary (DER or PKCS#12)");
  });

  it("are refused if the key is of another type than the certificate's", () => {
    const other = generateKeyPairSync("ed25519").privateKey.export({
      type: "pkcs8",
      format: "pem",
    });

    expect(() => readIdentity(certPath, write("other", other))).toThrow("does not match");
  });

  it("are logged as refused once for each signal, however often they are read", () => {
    const lines: string[] = [];
    const log = { ...silentLog, error: (_: unknown, message: string) => lines.push(message) };
    const files = new CertificateFiles({ certPath, keyPath: write("key", key) }, log);
    write("key", "nothing");

    files.refresh();
    files.refresh();
    expect(lines).toHaveLength(1);
    files.reload();
    files.refresh();

    expect(lines).toHaveLength(2);
  });

  it("do not show a key that was given in place of its path", () => {
    expect(() => readIdentity(certPath, key.toString("base64"))).toThrow(
      /^Cannot use the TLS key file: it cannot be read \((?:ENOENT\): no such file or directory|ENAMETOOLONG\): name too long)$/,
    );
  });
});

it("a monitoring listener refuses certificates without a client CA", async () => {
  const certificates = new CertificateFiles({ certPath, keyPath }, silentLog);
  const options = { listen: { host: "127.0.0.1", port: 0 }, purpose: "metrics", connectionsMax: 1 };

  await expect(
    startMonitoringListener({ ...options, certificates }, () => undefined),
  ).rejects.toThrow("without a client CA");
});
