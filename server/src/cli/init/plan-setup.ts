import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { systemClock } from "../../base/clock.js";
import { randomBase62 } from "../../base/random.js";
import { VOTER_COUNT } from "../../base/voters.js";
import type { Identity, TrialCa } from "./certificates.js";
import { endpoints, type Member } from "./layout.js";
import { type Passwords, redisAcl, redisFiles } from "./redis-files.js";
import type { Entry } from "./write-setup.js";

export interface SetupOptions {
  /** The absolute path of the setup. */
  readonly directory: string;
  readonly tenant: string;
  readonly members: readonly Member[];
  /** The names and addresses for the authority's certificate, besides loopback and the members'. */
  readonly hosts: readonly string[];
  readonly expiresAt: Date;
  /** True to make the first instances voters, and every instance require their votes. */
  readonly hasVoters?: boolean;
  /** True to add the caller for `coatcheck load-test`. */
  readonly hasLoadTest?: boolean;
}

/** The content that all hosts of a setup share. */
interface Shared {
  readonly ca: TrialCa;
  readonly passwords: Passwords;
  readonly config: string;
  readonly delegationKey: string;
}

interface Caller {
  readonly name: string;
  readonly roles: string;
  readonly purpose: string;
  readonly hasAllTenants?: boolean;
}

const CALLERS: readonly Caller[] = [
  { name: "login", roles: "issuer, validator, revoker", purpose: "Logs users in and out" },
  { name: "orders", roles: "validator", purpose: "An example of a service that checks sessions" },
  { name: "edge", roles: "validator, revoker", purpose: "Checks and ends sessions for a proxy" },
  {
    name: "operator",
    roles: "admin, privacy",
    purpose: "The command line and the console",
    hasAllTenants: true,
  },
];

/** Only an auditor of all tenants can read an instance's counters. */
const LOAD_TEST_CALLER: Caller = {
  name: "load-test",
  roles: "issuer, validator, revoker, auditor",
  purpose: "Runs coatcheck load-test. Remove it afterwards: it can log in as anyone in any tenant",
  hasAllTenants: true,
};

const EVICTION_LINES = [
  "# If Redis stays short of memory, delete sessions of at least this age that have no subject and",
  "# were never used, such as a crawler's. Logins without a subject qualify too.",
  "COATCHECK_EVICT_UNUSED_SESSIONS_AFTER=15m",
];

const EDGE_SAMPLE = new URL("../../../edge/edge.yaml", import.meta.url);

/** 43 base62 characters hold 256 bits, so that a plain hash in the ACL protects the password. */
const PASSWORD_LENGTH = 43;

/** Certificates are backdated, in case the clock of another machine is behind. */
const CLOCK_SKEW_MS = 3_600_000;

/** Generates the content of a setup, with new secrets. A directory precedes its files. */
export async function planSetup(options: SetupOptions): Promise<readonly Entry[]> {
  const tenant = JSON.stringify(options.tenant);
  const callers = options.hasLoadTest === true ? [...CALLERS, LOAD_TEST_CALLER] : CALLERS;
  const edge = readFileSync(EDGE_SAMPLE, "utf8").replace(/^#.*\r?\n/, "");
  const { createCa } = await import("./certificates.js");
  const notBefore = new Date(systemClock.wallMs() - CLOCK_SKEW_MS);
  const ca = await createCa({ notBefore, notAfter: options.expiresAt });
  const hasSentinels = options.members[0]?.sentinelPort !== undefined;
  const users = ["coatcheck", "admin", ...(hasSentinels ? ["replication", "sentinel"] : [])];
  const passwords = new Map(users.map((user) => [user, randomBase62(PASSWORD_LENGTH)]));
  const delegationKey = `${randomBytes(32).toString("base64")}\n`;
  const shared = { ca, passwords, delegationKey, config: configuration(tenant, callers) };
  const entries = [
    ...baseFiles(ca),
    { path: "secrets/ca.key", text: ca.key, isPrivate: true },
    passwordFile("admin", passwords),
    { path: "edge.yaml", text: edge.replace(/^tenant: .*/m, () => `tenant: ${tenant}`) },
  ];
  for (const { name } of callers) {
    const identity = await ca.issue("clientAuth", [dnsNameOf(name)]);
    entries.push(...identityFiles(name, identity), callerFile(options, name));
  }
  for (const folder of new Set(options.members.map((member) => member.folder))) {
    entries.push(...(await hostFiles(options, folder, shared)));
  }
  return entries;
}

/** Returns all that the servers of one host read: no key of the CA or a caller, no admin password. */
async function hostFiles(options: SetupOptions, folder: string, shared: Shared): Promise<Entry[]> {
  const { ca, passwords, config } = shared;
  const { members, hosts } = options;
  // gRPC checks every instance's certificate against the first address of an `ipv4:` list.
  const addresses = members.map(({ address }) => address);
  const names = new Set(["localhost", "127.0.0.1", "::1", ...addresses, ...hosts]);
  return [
    ...(folder === "" ? [] : [{ path: "." }, ...baseFiles(ca)]),
    ...identityFiles("authority", await ca.issue("serverAuth", [...names])),
    { path: "secrets/users.acl", text: redisAcl(passwords), isPrivate: true },
    passwordFile("coatcheck", passwords),
    { path: "secrets/delegation-1.key", text: shared.delegationKey, isPrivate: true },
    { path: "coatcheck.yaml", text: config },
    ...members
      .filter((member) => member.folder === folder)
      .flatMap((member) => [
        ...redisFiles(options, member, passwords),
        ...instanceFiles(options, member),
      ]),
  ].map((entry) => ({ ...entry, path: join(folder, entry.path) }));
}

function baseFiles(ca: Identity): Entry[] {
  return [
    // Each of these ignores itself, so the setup can go into a directory that has a .gitignore.
    ...["secrets", "data"].flatMap((path) => [
      { path, isPrivate: true },
      { path: `${path}/.gitignore`, text: "*\n", isPrivate: true },
    ]),
    { path: "certificates" },
    { path: "certificates/ca.pem", text: ca.cert },
  ];
}

function dnsNameOf(caller: string): string {
  return `${caller}.coatcheck.test`;
}

function identityFiles(name: string, { cert, key }: Identity): Entry[] {
  return [
    { path: `certificates/${name}.pem`, text: cert },
    { path: `secrets/${name}.key`, text: key, isPrivate: true },
  ];
}

function passwordFile(user: string, passwords: Passwords): Entry {
  const text = `${passwords.get(user) ?? ""}\n`;
  return { path: `secrets/redis-${user}.password`, text, isPrivate: true };
}

/** `tenant` is quoted for YAML. */
function configuration(tenant: string, callers: readonly Caller[]): string {
  return [
    "# The authority reloads this file when it changes. It can also hold tenants and limits:",
    "# see reference/configuration.md in the manual.",
    "policies:",
    "  express-session:",
    "    # The highest limit, for logins that store an identity provider's tokens and groups.",
    "    max_attribute_bytes: 65536",
    "    # The built-in values. With guardLogin, a lower absolute_timeout makes active users log in again.",
    "    idle_timeout: 400d",
    "    absolute_timeout: 400d",
    "    max_sessions_per_subject: 0",
    "    allow_secret_names: true",
    "delegation:",
    "  keys: [{ id: key-1, file: secrets/delegation-1.key }]",
    "  write_key: key-1",
    "callers:",
    ...callers.flatMap(({ name, roles, purpose, hasAllTenants = false }) => [
      `  # ${purpose}.`,
      `  - name: ${name}`,
      `    roles: [${roles}]`,
      `    tenants: ${hasAllTenants ? '"*"' : `[${tenant}]`}`,
      `    dns_names: [${dnsNameOf(name)}]`,
    ]),
    "",
  ].join("\n");
}

function instanceFiles(options: SetupOptions, member: Member): Entry[] {
  const { members, hasVoters = false } = options;
  const { number, address } = member;
  const directory = join(options.directory, member.folder);
  const isSingleNode = member.sentinelPort === undefined;
  const journal = `data/journal-${number}`;
  const { path, text = "" } = environmentFile(`authority-${number}`, options, {
    COATCHECK_LISTEN: `${address}:${member.port}`,
    COATCHECK_HEALTH_LISTEN: `${address}:${member.healthPort}`,
    COATCHECK_CONFIG: join(directory, "coatcheck.yaml"),
    COATCHECK_TLS_CERT: join(directory, "certificates/authority.pem"),
    COATCHECK_TLS_KEY: join(directory, "secrets/authority.key"),
    COATCHECK_TLS_CLIENT_CA: join(directory, "certificates/ca.pem"),
    COATCHECK_REDIS_URL: isSingleNode
      ? `redis://coatcheck:@${endpoints(members, "redisPort")}`
      : `redis+sentinel://coatcheck:@${endpoints(members, "sentinelPort")}/main`,
    COATCHECK_REDIS_PASSWORD_FILE: join(directory, "secrets/redis-coatcheck.password"),
    // Without this, the authority takes a backup with `redis-cli --rdb` for a lost Redis replica.
    ...(isSingleNode && { COATCHECK_REDIS_REPLICAS: "0" }),
    COATCHECK_JOURNAL_DIR: join(directory, journal),
    ...(hasVoters && number <= VOTER_COUNT && { COATCHECK_VOTER: String(number - 1) }),
    ...(hasVoters && { COATCHECK_REQUIRE_VOTES: "1" }),
  });
  return [
    { path: journal, isPrivate: true },
    { path, text: `${text}${EVICTION_LINES.join("\n")}\n` },
  ];
}

function callerFile(options: SetupOptions, name: string): Entry {
  const { directory, members } = options;
  return environmentFile(name, options, {
    COATCHECK_TARGET: `ipv4:${endpoints(members, "port")}`,
    COATCHECK_CA: join(directory, "certificates/ca.pem"),
    COATCHECK_CERT: join(directory, `certificates/${name}.pem`),
    COATCHECK_CERT_KEY: join(directory, `secrets/${name}.key`),
  });
}

/** Values have no quotes, because Docker would keep them. systemd keeps inner spaces without. */
function environmentFile(
  name: string,
  { expiresAt }: SetupOptions,
  variables: Readonly<Record<string, string>>,
): Entry {
  const lines = [
    "# For coatcheck --env, docker run --env-file and EnvironmentFile in systemd.",
    `# The trial certificates expire at ${expiresAt.toISOString()}.`,
    ...Object.entries(variables).map((pair) => pair.join("=")),
  ];
  return { path: `${name}.env`, text: `${lines.join("\n")}\n` };
}
