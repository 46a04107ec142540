import { randomBytes } from "node:crypto";
import { join } from "node:path";

import { formatAddress } from "../../base/address.ts";
import { randomBase62 } from "../../base/random.ts";
import { VOTER_COUNT } from "../../base/voters.ts";
import { type Identity, SetupCa } from "./certificates.ts";
import { hostTools } from "./host-tools.ts";
import { endpoints, type Member, targetOf } from "./layout.ts";
import { type Passwords, redisAcl, redisFiles } from "./redis-files.ts";
import { readSample } from "./samples.ts";
import type { Entry } from "./write-setup.ts";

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
  readonly hasRedisTls?: boolean;
}

/** The content that all hosts of a setup share. */
interface Shared {
  readonly ca: SetupCa;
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
  "# If anonymous sessions are still refused after that, also delete sessions without a subject that",
  "# have been idle for this long. That ends carts, and logins without a subject.",
  "COATCHECK_EVICT_IDLE_SESSIONS_AFTER=1h",
];

/** 43 base62 characters hold 256 bits, so that a plain hash in the ACL protects the password. */
const PASSWORD_LENGTH = 43;

/** Generates the content of a setup, with new secrets. A directory precedes its files. */
export async function planSetup(options: SetupOptions): Promise<readonly Entry[]> {
  const tenant = JSON.stringify(options.tenant);
  const callers = options.hasLoadTest === true ? [...CALLERS, LOAD_TEST_CALLER] : CALLERS;
  const edge = readSample("edge/edge.yaml").replace(/^#.*\n/, "");
  const ca = await SetupCa.create();
  const [first] = options.members;
  const users = [
    ...["coatcheck", "admin"],
    ...(first?.sentinelPort === undefined ? [] : ["replication", "sentinel"]),
    ...(first?.folder === "" ? [] : ["backup"]),
  ];
  const passwords = new Map(users.map((user) => [user, randomBase62(PASSWORD_LENGTH)]));
  const delegationKey = `${randomBytes(32).toString("base64")}\n`;
  const shared = { ca, passwords, delegationKey, config: configuration(tenant, callers) };
  const entries = [
    ...baseFiles(ca.identity),
    { path: "secrets/ca.key", text: ca.identity.key, isPrivate: true },
    passwordFile("admin", passwords),
    { path: "edge.yaml", text: edge.replace(/^tenant: .*/m, () => `tenant: ${tenant}`) },
  ];
  for (const { name } of callers) {
    const identity = await ca.issue("client", [dnsNameOf(name)], options.expiresAt);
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
  const { members, hosts, expiresAt } = options;
  const local = members.filter((member) => member.folder === folder);
  // gRPC checks every instance's certificate against the first address of an `ipv4:` list.
  const addresses = members.map(({ address }) => address);
  const names = ["localhost", "127.0.0.1", "::1", ...addresses, ...hosts];
  return [
    ...(folder === ""
      ? []
      : [{ path: "." }, ...baseFiles(ca.identity), passwordFile("backup", passwords)]),
    ...identityFiles("authority", await ca.issue("server", names, expiresAt)),
    ...(options.hasRedisTls === true
      ? identityFiles(
          "redis",
          await ca.issue(
            "peer",
            local.map(({ address }) => address),
            expiresAt,
          ),
        )
      : []),
    { path: "secrets/users.acl", text: redisAcl(passwords), isPrivate: true },
    passwordFile("coatcheck", passwords),
    { path: "secrets/delegation-1.key", text: shared.delegationKey, isPrivate: true },
    { path: "coatcheck.yaml", text: config },
    ...local.flatMap((member) => [
      ...redisFiles(options, member, passwords),
      ...instanceFiles(options, member),
      ...(folder === "" ? [] : hostTools(join(options.directory, folder), member.number)),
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

export function dnsNameOf(caller: string): string {
  return `${caller}.coatcheck.test`;
}

export function identityFiles(name: string, { cert, key }: Identity): Entry[] {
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
    "    # The built-in values. A lower absolute_timeout makes active users log in again.",
    "    idle_timeout: 400d",
    "    absolute_timeout: 400d",
    "    max_sessions_per_subject: 0",
    "    max_attribute_bytes: 65536",
    "    allow_secret_names: true",
    "delegation:",
    "  keys: [{ id: key-1, file: secrets/delegation-1.key }]",
    "  write_key: key-1",
    "  # Lets services accept a delegation token without a call. It adds a header of up to 4 KiB.",
    "  signed_sessions: true",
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
  const { members, hasVoters = false, hasRedisTls = false } = options;
  const { number, wildcard: host = member.address } = member;
  const scheme = hasRedisTls ? "rediss" : "redis";
  const directory = join(options.directory, member.folder);
  const isSingleNode = member.sentinelPort === undefined;
  const journal = `data/journal-${number}`;
  const { path, text = "" } = environmentFile(`authority-${number}`, {
    COATCHECK_LISTEN: formatAddress({ host, port: member.port }),
    COATCHECK_HEALTH_LISTEN: formatAddress({ host, port: member.healthPort }),
    COATCHECK_CONFIG: join(directory, "coatcheck.yaml"),
    COATCHECK_TLS_CERT: join(directory, "certificates/authority.pem"),
    COATCHECK_TLS_KEY: join(directory, "secrets/authority.key"),
    COATCHECK_TLS_CLIENT_CA: join(directory, "certificates/ca.pem"),
    COATCHECK_REDIS_URL: isSingleNode
      ? `${scheme}://coatcheck:@${endpoints(members, "redisPort")}`
      : `${scheme}+sentinel://coatcheck:@${endpoints(members, "sentinelPort")}/main`,
    COATCHECK_REDIS_PASSWORD_FILE: join(directory, "secrets/redis-coatcheck.password"),
    ...(hasRedisTls && {
      COATCHECK_REDIS_CA: join(directory, "certificates/ca.pem"),
      COATCHECK_REDIS_CERT: join(directory, "certificates/redis.pem"),
      COATCHECK_REDIS_KEY: join(directory, "secrets/redis.key"),
    }),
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

function callerFile({ directory, members, hosts }: SetupOptions, name: string): Entry {
  return environmentFile(name, {
    COATCHECK_TARGET: targetOf(members, hosts),
    COATCHECK_CA: join(directory, "certificates/ca.pem"),
    COATCHECK_CERT: join(directory, `certificates/${name}.pem`),
    COATCHECK_CERT_KEY: join(directory, `secrets/${name}.key`),
  });
}

/** Values have no quotes, because Docker would keep them. systemd keeps inner spaces without. */
function environmentFile(name: string, variables: Readonly<Record<string, string>>): Entry {
  const lines = [
    "# For coatcheck --env, docker run --env-file and EnvironmentFile in systemd.",
    ...Object.entries(variables).map((pair) => pair.join("=")),
  ];
  return { path: `${name}.env`, text: `${lines.join("\n")}\n` };
}
