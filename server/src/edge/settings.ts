import { createPrivateKey, type KeyObject } from "node:crypto";

import type { SessionClientOptions } from "@coatcheck/client";
import { expressSessionCookie, type GateOptions, type Rule } from "@coatcheck/client/http";
import { legacyHookDecode } from "@exodus/bytes/encoding-lite.js";

import { readSmallFile, UnreadableFileError } from "../base/files.ts";
import { PemError, readPem } from "../base/pem.ts";
import { UNMARKED_UTF16 } from "../base/text.ts";
import { ConfigurationFileError, parseYaml } from "../configuration/read-file.ts";
import type { CorsOrigins } from "./cors.ts";
import type { LoginPage } from "./login-redirect.ts";
import { type EdgeFile, edgeSchema } from "./schema.ts";
import { Signer } from "./signer.ts";
import { TokenStripper } from "./strip-token.ts";

/** A named rule: the session that its routes require, and the data that their services receive. */
export interface EdgeRule {
  readonly tenantId: string;
  readonly requirements: Rule;
  /** True if a request without a session passes. */
  readonly isOptional: boolean;
  readonly checksCsrf: boolean;
  /** True if the rule's requests do not count as activity. */
  readonly isPassive: boolean;
  readonly attributes: readonly string[];
  /** The `aud` claim of the rule's assertions, or undefined if the rule signs none. */
  readonly audience: string | undefined;
  /** True if the rule's services do not receive the token. */
  readonly stripsToken: boolean;
  /** True if a delegation token that names the edge's caller identifies the user. */
  readonly acceptsDelegation: boolean;
  /** True if a request is refused if it has a delegation token that the edge does not validate. */
  readonly refusesDelegation: boolean;
  /** How long after its last confirmation a cached session passes during an outage, or 0. */
  readonly maxStaleOnErrorMs: number;
}

/** How the proxy describes a request. The header names are in lower case. */
export interface ProxySettings {
  readonly methodHeader: string;
  /** The header with the whole URL, which replaces `X-Forwarded-Host` and `X-Forwarded-Uri`. */
  readonly urlHeader: string | undefined;
  readonly addressHeader: string | undefined;
  /** The rule for a request for which the proxy names none. */
  readonly defaultRule: string | undefined;
}

/** The settings from one version of the edge's YAML file. */
export interface EdgeSettings {
  readonly rules: ReadonlyMap<string, EdgeRule>;
  readonly gateOptions: GateOptions<EdgeRule>;
  readonly signer: Signer | undefined;
  readonly proxy: ProxySettings;
  readonly corsOrigins: CorsOrigins;
  readonly login: LoginPage | undefined;
  readonly stripper: TokenStripper;
  /** The options of the SDK client, which is created once and not on a reload. */
  readonly client: Pick<SessionClientOptions, "tenantIds" | "cacheEntriesMax" | "subsetSize">;
}

/** Resolves a path from the settings. */
type ResolvePath = (path: string) => string;

/** The maximum size of a key or secret file, with a wide margin. */
const SECRET_BYTES_MAX = 4_096;

/** One line in the Latin, Greek or Cyrillic script. */
const TEXT_SECRET = /^[ -~\u00a0-\u052f]+$/;

/**
 * The bytes of such a line in UTF-16LE or UTF-16BE without a mark. The whole file must match,
 * because a binary secret can have zero bytes anywhere.
 */
const UNMARKED_SECRET = /^(?:[^\0]\0){2}(?:.[\0-\x05])*$|^(?:\0[^\0]){2}(?:[\0-\x05].)*$/s;

/**
 * Parses the edge's YAML and reads the files that it refers to. Throws a `ConfigurationFileError`.
 * It calls `watchFile` for all of those files before it reads the first.
 */
export function readSettings(
  text: string,
  resolvePath: ResolvePath,
  watchFile?: (path: string) => void,
): EdgeSettings {
  const file = parseYaml(text, edgeSchema);
  for (const path of secretFilesOf(file)) watchFile?.(resolvePath(path));
  const { assertions, login, cache_entries_max: cacheEntriesMax, subset_size: subsetSize } = file;
  const rules = new Map(
    Object.entries(file.rules).map(([name, rule]) => [name, toRule(rule, file)]),
  );
  for (const [name, { audience }] of rules) {
    if (audience !== undefined && assertions === undefined) {
      throw new ConfigurationFileError(
        `rules.${name}.audience requires a top-level assertions section with an issuer and key_files`,
      );
    }
  }
  const tenants = new Set([file.tenant, ...[...rules.values()].map(({ tenantId }) => tenantId)]);
  const keys = readFiles(resolvePath, "assertions.key_files", assertions?.key_files ?? []).map(
    toKey,
  );
  const gateOptions = toGateOptions(file, resolvePath);
  return {
    rules,
    gateOptions,
    proxy: toProxySettings(file),
    corsOrigins: toCorsOrigins(file),
    login: login && { url: login.url, returnParameter: login.return_parameter },
    stripper: new TokenStripper(gateOptions),
    signer: assertions && new Signer(assertions.issuer, keys),
    client: {
      tenantIds: [...tenants].sort(),
      ...(cacheEntriesMax !== undefined && { cacheEntriesMax }),
      ...(subsetSize !== undefined && { subsetSize }),
    },
  };
}

function secretFilesOf({ assertions, csrf, express_session: expressSession }: EdgeFile): string[] {
  const lists = [assertions?.key_files, csrf.secret_files, expressSession?.secret_files];
  return lists.flatMap((paths) => paths ?? []);
}

function toProxySettings({ proxy, rules }: EdgeFile): ProxySettings {
  const { method_header: methodHeader, default_rule: defaultRule } = proxy;
  if (defaultRule !== undefined && !Object.hasOwn(rules, defaultRule)) {
    throw new ConfigurationFileError(
      `proxy.default_rule is ${defaultRule}, but there is no rule of that name`,
    );
  }
  // ingress-nginx sets both headers, and passes on the client's own X-Forwarded-Host.
  const defaultUrlHeader = methodHeader === "x-original-method" ? "x-original-url" : undefined;
  return {
    methodHeader,
    urlHeader: proxy.url_header ?? defaultUrlHeader,
    addressHeader: proxy.address_header,
    defaultRule,
  };
}

function toCorsOrigins({ cors, csrf }: EdgeFile): CorsOrigins {
  if (cors && csrf.trusted_origins.length === 0)
    throw new ConfigurationFileError("cors requires at least one origin in csrf.trusted_origins");
  return cors ? csrf.trusted_origins : undefined;
}

function toRule(rule: EdgeFile["rules"][string], file: EdgeFile): EdgeRule {
  return {
    tenantId: rule.tenant ?? file.tenant,
    requirements: {
      allowAnonymous: rule.session !== "user",
      ...(rule.min_aal !== undefined && { minAal: rule.min_aal }),
      ...(rule.max_auth_age !== undefined && { maxAuthAgeMs: rule.max_auth_age }),
      ...(rule.required_amr !== undefined && { requiredAmr: rule.required_amr }),
      ...(rule.clients !== undefined && { audienceClientIds: rule.clients }),
    },
    isOptional: rule.session === "optional",
    checksCsrf: rule.csrf,
    isPassive: rule.passive,
    attributes: rule.attributes,
    audience: rule.audience,
    stripsToken: !rule.accept_delegation && (rule.strip_token ?? file.strip_token),
    acceptsDelegation: rule.accept_delegation,
    // A service that passes its headers on must not act for another user than the edge named.
    refusesDelegation: rule.accept_delegation || (rule.refuse_delegation ?? file.refuse_delegation),
    maxStaleOnErrorMs: rule.max_stale_on_error,
  };
}

function toGateOptions(
  { cookie, csrf, express_session: expressSession }: EdgeFile,
  resolvePath: ResolvePath,
): GateOptions<EdgeRule> {
  const secrets =
    csrf.secret_files && readSecrets(resolvePath, "csrf.secret_files", csrf.secret_files);
  const imported = expressSession && {
    ...expressSessionCookie(
      readSecrets(resolvePath, "express_session.secret_files", expressSession.secret_files),
    ),
    name: expressSession.name,
    ...(expressSession.domain !== undefined && { domain: expressSession.domain }),
  };
  return {
    tenantId: (rule) => rule.tenantId,
    acceptDelegation: (rule) => rule.acceptsDelegation,
    passive: (rule) => rule.isPassive,
    maxStaleOnErrorMs: (rule) => rule.maxStaleOnErrorMs,
    cookie: {
      ...(cookie.name !== undefined && { name: cookie.name }),
      ...(cookie.domain !== undefined && { domain: cookie.domain }),
      partitioned: cookie.partitioned,
      secure: cookie.secure,
      sameSite: cookie.same_site,
      persistent: () => cookie.persistent,
      ...(cookie.recovery_path !== undefined && { recoveryPath: cookie.recovery_path }),
    },
    csrf: {
      trustedOrigins: csrf.trusted_origins,
      exempt: (rule) => !rule.checksCsrf,
      ...(secrets && { secrets }),
    },
    ...(cookie.rotate_every !== undefined && { rotation: { everyMs: cookie.rotate_every } }),
    ...(imported && { imported, alwaysHttps: expressSession.always_https }),
  };
}

/**
 * Reads secret files. Errors omit the path, because the secret itself may have been pasted there.
 */
function readFiles(resolvePath: ResolvePath, key: string, paths: readonly string[]): Buffer[] {
  return paths.map((path, index) => {
    try {
      const bytes = readSmallFile(resolvePath(path), SECRET_BYTES_MAX);
      if (legacyHookDecode(bytes).trim() !== "") return bytes;
      throw new ConfigurationFileError(`${key}[${index}]: the file is empty`);
    } catch (error) {
      if (!(error instanceof UnreadableFileError)) throw error;
      throw new ConfigurationFileError(`${key}[${index}]: the file ${error.why}`);
    }
  });
}

/**
 * Reads one secret from each file: its line of text, or else its bytes as UTF-8. The two differ only
 * after a UTF-16 mark, with which random bytes can begin too. Every edge of a fleet must derive the
 * same key from a file, so this rule cannot change.
 */
function readSecrets(resolvePath: ResolvePath, key: string, paths: readonly string[]): string[] {
  return readFiles(resolvePath, key, paths).map((bytes, index) => {
    if (UNMARKED_SECRET.test(bytes.toString("latin1"))) {
      throw new ConfigurationFileError(`${key}[${index}]: the file ${UNMARKED_UTF16}`);
    }
    const text = legacyHookDecode(bytes).trim();
    return TEXT_SECRET.test(text) ? text : bytes.toString("utf8").trim();
  });
}

function toKey(bytes: Buffer, index: number): KeyObject {
  let cause = "";
  try {
    const key = createPrivateKey(readPem(bytes, "PRIVATE KEY"));
    if (key.asymmetricKeyType === "ed25519") return key;
    cause = `, but its type is ${String(key.asymmetricKeyType)}`;
  } catch (error) {
    // OpenSSL's own messages name no cause that a person could act on.
    if (error instanceof PemError) cause = `, but it ${error.why}`;
  }
  throw new ConfigurationFileError(
    `assertions.key_files[${index}]: the file must contain an Ed25519 private key in PEM format${cause}`,
  );
}
