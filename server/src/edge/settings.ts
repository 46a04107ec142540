import { createPrivateKey, type KeyObject } from "node:crypto";

import { expressSessionCookie, type GateOptions, type Rule } from "@coatcheck/client/http";

import { readSmallFile, UnreadableFileError } from "../base/small-file.js";
import { ConfigurationFileError, parseYaml } from "../configuration/read-file.js";
import { type EdgeFile, edgeSchema } from "./schema.js";
import { Signer } from "./signer.js";

/** The demands of the routes for which a proxy gives one name, and what their services are told. */
export interface EdgeRule {
  readonly tenantId: string;
  readonly demands: Rule;
  /** True if a request without a session passes. */
  readonly isOptional: boolean;
  readonly checksCsrf: boolean;
  readonly attributes: readonly string[];
  /** The `aud` of its assertions; undefined where it has none. */
  readonly audience: string | undefined;
}

/** The settings of one file. */
export interface EdgeSettings {
  readonly rules: ReadonlyMap<string, EdgeRule>;
  readonly gateOptions: GateOptions<EdgeRule>;
  readonly signer: Signer | undefined;
  /** The options of the client, which is made once. */
  readonly client: { readonly tenantIds: readonly string[]; readonly cacheEntriesMax?: number };
}

/** Returns the path of a file that the settings name, just before it is read. */
type Locate = (named: string) => string;

/** Far more than a key or a secret takes. */
const SECRET_BYTES_MAX = 4_096;

/** Reads a file's text, and the files that it names. Throws `ConfigurationFileError`. */
export function readSettings(text: string, locate: Locate): EdgeSettings {
  const file = parseYaml(text, edgeSchema);
  const { assertions, cache_entries_max: cacheEntriesMax } = file;
  const rules = new Map(
    Object.entries(file.rules).map(([name, rule]) => [name, toRule(rule, file.tenant)]),
  );
  for (const [name, { audience }] of rules) {
    if (audience !== undefined && assertions === undefined) {
      throw new ConfigurationFileError(`rules.${name}.audience: it needs the section assertions`);
    }
  }
  const tenants = new Set([file.tenant, ...[...rules.values()].map(({ tenantId }) => tenantId)]);
  const keys = readSecrets(locate, "assertions.key_files", assertions?.key_files ?? []).map(toKey);
  return {
    rules,
    gateOptions: toGateOptions(file, locate),
    signer: assertions && new Signer(assertions.issuer, keys),
    client: {
      tenantIds: [...tenants].sort(),
      ...(cacheEntriesMax !== undefined && { cacheEntriesMax }),
    },
  };
}

function toRule(rule: EdgeFile["rules"][string], tenantId: string): EdgeRule {
  return {
    tenantId: rule.tenant ?? tenantId,
    demands: {
      allowAnonymous: rule.session !== "user",
      ...(rule.min_aal !== undefined && { minAal: rule.min_aal }),
      ...(rule.max_auth_age !== undefined && { maxAuthAgeMs: rule.max_auth_age }),
      ...(rule.required_amr !== undefined && { requiredAmr: rule.required_amr }),
      ...(rule.clients !== undefined && { audienceClientIds: rule.clients }),
    },
    isOptional: rule.session === "optional",
    checksCsrf: rule.csrf,
    attributes: rule.attributes,
    audience: rule.audience,
  };
}

function toGateOptions(
  { cookie, csrf, express_session: old }: EdgeFile,
  locate: Locate,
): GateOptions<EdgeRule> {
  const secrets = csrf.secret_files && readSecrets(locate, "csrf.secret_files", csrf.secret_files);
  const imported = old && {
    ...expressSessionCookie(readSecrets(locate, "express_session.secret_files", old.secret_files)),
    name: old.name,
  };
  return {
    tenantId: (rule) => rule.tenantId,
    cookie: {
      name: cookie.name,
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
    ...(imported && { imported }),
  };
}

/** Reads files. An error shows no path: what stands there by mistake may be the secret itself. */
function readSecrets(locate: Locate, key: string, paths: readonly string[]): string[] {
  return paths.map((path, index) => {
    try {
      const secret = readSmallFile(locate(path), SECRET_BYTES_MAX).toString("utf8").trim();
      if (secret === "") throw new ConfigurationFileError(`${key}[${index}]: it is empty`);
      return secret;
    } catch (error) {
      if (!(error instanceof UnreadableFileError)) throw error;
      throw new ConfigurationFileError(`${key}[${index}]: it ${error.why}`);
    }
  });
}

function toKey(pem: string, index: number): KeyObject {
  try {
    const key = createPrivateKey(pem);
    if (key.asymmetricKeyType === "ed25519") return key;
  } catch {
    // It is told below, in other words than OpenSSL's.
  }
  throw new ConfigurationFileError(
    `assertions.key_files[${index}]: it must be a private Ed25519 key in PEM`,
  );
}
