import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { basename, join, resolve } from "node:path";

import { certificatesIn, expiryMs, PEM_CERTIFICATE } from "../../base/certificate-expiry.ts";
import {
  CertificateError,
  readCertificates,
  readPemFile,
} from "../../transport/certificate-files.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { type Printer, warn } from "../common/print.ts";
import { daysFromNow, SetupCa } from "../init/certificates.ts";
import { dnsNameOf, identityFiles } from "../init/plan-setup.ts";
import { replaceFile, writeSetup } from "../init/write-setup.ts";

export interface RenewFlags {
  readonly days?: number;
  readonly host: readonly string[];
  readonly caKey?: string;
}

export interface IssueFlags extends RenewFlags {
  readonly days: number;
}

/** Renews the certificates of a setup and its hosts. It writes nothing if any file is unusable. */
export async function renew(directory: string, flags: RenewFlags, print: Printer): Promise<void> {
  const { ca, root } = await openCa(directory, flags);
  const extended = await ca.extended();
  const rows = [];
  const texts = new Map<string, string>();
  for (const file of certificateFiles(directory)) {
    const hosts = ["authority.pem", "redis.pem"].includes(basename(file)) ? flags.host : [];
    // A file can also hold a key, a chain or further CAs, which stay as they are.
    const old = read(() => readCertificates(file)).toString();
    let text = old;
    const expiries = [];
    for (const block of old.match(PEM_CERTIFICATE) ?? []) {
      const certificate = new X509Certificate(block);
      if (!certificate.verify(root.publicKey)) continue;
      const isCa = certificate.publicKey.equals(root.publicKey);
      const renewed = isCa ? extended : await ca.renew(block, { days: flags.days, hosts });
      text = text.replace(block, renewed.trim());
      expiries.push(new Date(expiryMs(new X509Certificate(renewed))).toISOString());
    }
    const result = text !== old ? "renewed" : expiries.length > 0 ? "unchanged" : "from another CA";
    rows.push({ file, result, expires_at: expiries[0] });
    if (text !== old) texts.set(file, text);
  }
  for (const [file, text] of texts) replaceFile(file, text);
  print.list(["file", "result", "expires_at"], rows);
  print.note("");
  print.note(
    "Copy the renewed files, including any ca.pem, to their hosts and callers. Instances and " +
      "callers reload them. Redis nodes and Sentinels that use TLS need a restart, one host at a time.",
  );
}

export async function issue(
  directory: string,
  { name, ...flags }: IssueFlags & { readonly name: string },
  print: Printer,
): Promise<void> {
  const { ca, root } = await openCa(directory, flags);
  const expiry = daysFromNow(flags.days);
  const isServer = flags.host.length > 0;
  const names = isServer ? flags.host : [dnsNameOf(name)];
  const files = identityFiles(name, await ca.issue(isServer ? "peer" : "client", names, expiry));
  writeSetup(resolve(directory), files);
  const [certificate, key] = files.map(({ path }) => join(directory, path));
  print.one({ certificate, key, names: names.join(), expires_at: expiry.toISOString() });
  if (new Date(root.validTo) < expiry) {
    warn(
      `The CA expires first, on ${root.validTo}. Extend it with "coatcheck certificates renew".`,
    );
  }
}

async function openCa(
  directory: string,
  { caKey = join(directory, "secrets/ca.key") }: RenewFlags,
): Promise<{ ca: SetupCa; root: X509Certificate }> {
  const path = join(directory, "certificates/ca.pem");
  const hint =
    ". Run this on the directory that init wrote, not on a host's. Use --ca-key if you moved the key.";
  const bundle = certificatesIn(read(() => readCertificates(path), hint));
  const key = read(() => readPemFile(caKey, "PRIVATE KEY"), hint).toString();
  for (const root of bundle) {
    const ca = await SetupCa.open({ cert: root.toString(), key }).catch(() => undefined);
    if (ca !== undefined) return { ca, root };
  }
  throw new CommandError(
    EXIT.usage,
    `Cannot use ${caKey}: it must be the key that init wrote for a CA in ${path}.`,
  );
}

function certificateFiles(directory: string): string[] {
  return ["", "host-1", "host-2", "host-3"]
    .map((host) => join(directory, host, "certificates"))
    .filter((folder) => existsSync(folder))
    .flatMap((folder) => readdirSync(folder).map((name) => join(folder, name)))
    .filter((path) => path.endsWith(".pem"));
}

function read(readFile: () => Buffer, hint = ""): Buffer {
  try {
    return readFile();
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error;
    throw new CommandError(EXIT.usage, error.message + hint);
  }
}
