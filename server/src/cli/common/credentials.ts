import { omitIpServerName } from "@coatcheck/proto";
import { renewableCredentials } from "@coatcheck/proto/internal/client-certificates";
import { type ChannelCredentials, credentials, Metadata } from "@grpc/grpc-js";

import { isLoopback } from "../../base/address.ts";
import type { Reloadable } from "../../base/reloadable.ts";
import { readServiceKeySource } from "../../configuration/environment/command-variables.ts";
import { watchCredentials } from "../../configuration/renewal.ts";
import {
  CertificateError,
  readCertificates,
  readIdentity,
  refuseExpired,
} from "../../transport/certificate-files.ts";
import { redactTarget } from "./call-error.ts";
import { CommandError, EXIT } from "./exit.ts";
import { readInput } from "./input.ts";

const { statSync } = process.getBuiltinModule("node:fs");

/** The authority's address and the paths of the TLS files. No secret is a command argument. */
export interface ConnectionOptions {
  readonly target: string;
  readonly tls?: boolean;
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly plaintext?: boolean;
  /** True if the service key is not from the environment, whose key file is then never read. */
  readonly hasOwnKey?: boolean;
}

interface Pems {
  readonly rootCertificates?: Buffer;
  readonly privateKey?: Buffer;
  readonly certificateChain?: Buffer;
}

/** The PEM data for TLS, or `plaintext`, in the format of the SDK's `credentials` option. */
type Security = "plaintext" | Pems;

interface SdkOptions {
  readonly target: string;
  readonly credentials: "plaintext" | Partial<Record<`${keyof Pems}File`, string>>;
  readonly serviceKey?: string;
  readonly serviceKeyFile?: string;
}

/**
 * Returns the SDK options for the same connection. They name the files, so that the SDK follows
 * renewals. Throws a `CommandError` if a file is unusable.
 */
export function sdkOptions(options: ConnectionOptions, serviceKey = readServiceKey()): SdkOptions {
  const { target, ca, cert, key } = options;
  const isPlaintext = readTransportSecurity(options) === "plaintext";
  const serviceKeyFile = fileOfKey(options, serviceKey);
  const files = {
    ...(ca !== undefined && { rootCertificatesFile: ca }),
    ...(cert !== undefined && { certificateChainFile: cert }),
    ...(key !== undefined && { privateKeyFile: key }),
  };
  return {
    target,
    credentials: isPlaintext ? "plaintext" : files,
    ...(serviceKey !== undefined &&
      (serviceKeyFile === undefined ? { serviceKey } : { serviceKeyFile })),
  };
}

/**
 * Reads the TLS files. Throws a `CommandError` if a file is unusable, or if the options would
 * connect to a non-loopback address without TLS and without `--plaintext`.
 */
function readTransportSecurity(options: ConnectionOptions): Security {
  const { cert, key } = options;
  if ((cert === undefined) !== (key === undefined)) {
    throw new CommandError(
      EXIT.usage,
      `${cert === undefined ? "--key requires --cert" : "--cert requires --key"}. Pass both or neither. Their variables are COATCHECK_CERT and COATCHECK_CERT_KEY.`,
    );
  }
  if (usesTls(options)) return readTls(options);
  if (options.plaintext !== true && !hostsOf(options.target).every(isLoopback)) {
    throw new CommandError(
      EXIT.usage,
      `Refusing to connect to ${redactTarget(options.target)} without TLS, because it is not a loopback address. ` +
        "Pass --tls or --ca to use TLS, or --plaintext to connect without encryption.",
    );
  }
  return "plaintext";
}

export function usesTls({ tls, ca, cert }: ConnectionOptions): boolean {
  return tls === true || ca !== undefined || cert !== undefined;
}

/** Returns the hosts of a gRPC target. An `ipv4:` or `ipv6:` target can list several. */
function hostsOf(target: string): readonly string[] {
  const addresses = target.replace(/^(?:dns:\/*|ipv[46]:)/, "").split(",");
  return addresses.map((address) => /^\[?([^\]]*?)\]?(?::\d+)?$/.exec(address)?.[1] ?? address);
}

function readTls({ ca, cert, key }: ConnectionOptions): Pems {
  try {
    const root = ca === undefined ? {} : { rootCertificates: readCertificates(ca) };
    if (cert === undefined || key === undefined) return root;
    const identity = readIdentity(cert, key);
    return { ...root, privateKey: identity.key, certificateChain: identity.cert };
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error;
    throw new CommandError(EXIT.usage, error.message);
  }
}

/** The credentials of a channel, and the client certificate that they currently present. */
interface ReloadableTls {
  readonly credentials: ChannelCredentials;
  readonly certificate: () => Buffer | undefined;
  readonly stop: () => void;
}

/** Creates channel credentials that follow renewals of the TLS files. */
export function watchTlsFiles(options: ConnectionOptions): ReloadableTls {
  const { ca, cert, key } = options;
  const security = readTransportSecurity(options);
  const isPlaintext = security === "plaintext";
  const initial = isPlaintext
    ? { pems: {}, channel: credentials.createInsecure() }
    : { pems: security, channel: sslCredentials(security) };
  const files = watchCredentials(initial, [ca, cert, key], () => {
    const pems = readTls(options);
    if (pems.certificateChain && cert !== undefined) refuseExpired(pems.certificateChain, cert);
    return { pems, channel: sslCredentials(pems) };
  });
  return {
    credentials: isPlaintext ? initial.channel : renewableCredentials(() => files.current.channel),
    certificate: () => files.current.pems.certificateChain,
    stop: files.stop.bind(files),
  };
}

function sslCredentials({
  rootCertificates,
  privateKey,
  certificateChain,
}: Pems): ChannelCredentials {
  return omitIpServerName(credentials.createSsl(rootCertificates, privateKey, certificateChain));
}

const KEY_FILE_BYTES_MAX = 64 * 1024;

/** Reads the service key from its file or the environment. Returns undefined if there is none. */
export function readServiceKey(): string | undefined {
  const { path = "", key: inlineKey = "" } = readServiceKeySource();
  const name = path === "" ? "COATCHECK_SERVICE_KEY" : "the file in COATCHECK_SERVICE_KEY_FILE";
  const key = (path === "" ? inlineKey : readInput(path, name, KEY_FILE_BYTES_MAX)).trim();
  // grpc-js would refuse such a key with an error that quotes it.
  if (/[^ -~]/.test(key)) {
    const cause = /[\r\n]/.test(key) ? "several lines" : "a control or non-ASCII character";
    throw new CommandError(
      EXIT.usage,
      `Cannot use ${name}: it has ${cause}. A service key is one line of printable ASCII.`,
    );
  }
  return key === "" ? undefined : key;
}

/** Returns the path of the service key's file, unless it is a pipe, which can be read only once. */
function renewableKeyFile(): string | undefined {
  const { path = "" } = readServiceKeySource();
  return path !== "" && statSync(path, { throwIfNoEntry: false })?.isFile() === true
    ? path
    : undefined;
}

/** Returns the file from which a key was read, or undefined if the key has another source. */
function fileOfKey(options: ConnectionOptions, key: string | undefined): string | undefined {
  const path = options.hasOwnKey === true ? undefined : renewableKeyFile();
  return path !== undefined && readServiceKey() === key ? path : undefined;
}

/** Creates call metadata that follows renewals of the service key's file. */
export function watchServiceKey(
  options: ConnectionOptions,
  initialKey: string | undefined,
): Reloadable<Metadata> {
  const metadata = new Metadata();
  if (initialKey !== undefined) metadata.set("authorization", `Bearer ${initialKey}`);
  return watchCredentials(metadata, [fileOfKey(options, initialKey)], () => {
    const key = renewableKeyFile() === undefined ? undefined : readServiceKey();
    if (key === undefined || !/^\S{43,128}$/.test(key)) {
      throw new CommandError(
        EXIT.usage,
        "Cannot use the file in COATCHECK_SERVICE_KEY_FILE: it is missing, or has no key of 43 to 128 characters",
      );
    }
    metadata.set("authorization", `Bearer ${key}`);
    return metadata;
  });
}
