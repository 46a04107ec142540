import { hash } from "node:crypto";
import { isIP } from "node:net";
import { join } from "node:path";

import { type Member, redisPaths } from "./layout.ts";
import { readSample } from "./samples.ts";
import type { Entry } from "./write-setup.ts";

/*
 * Derives the files of Redis nodes and Sentinels from the samples in server/redis, so that the
 * settings and the ACL are maintained in one place.
 */

/** The password of each Redis user. */
export type Passwords = ReadonlyMap<string, string>;

interface RedisSetup {
  readonly directory: string;
  readonly members: readonly Member[];
  readonly hasRedisTls?: boolean;
}

/** Returns the files of a member's Redis node and Sentinel. The first node starts as the primary. */
export function redisFiles(setup: RedisSetup, member: Member, passwords: Passwords): Entry[] {
  const { address, folder, redisPort, sentinelPort } = member;
  if (redisPort === undefined) return [];
  const paths = redisPaths(member);
  const data = { path: paths.data, isPrivate: true };
  function file(path: string): string {
    return JSON.stringify(join(setup.directory, folder, path));
  }
  function listener(port: number): string[] {
    const bind = `bind ${member.wildcard === undefined ? address : "* -::*"}`;
    if (setup.hasRedisTls !== true) return [bind, `dir ${file(paths.data)}`, `port ${port}`];
    return [
      ...[bind, `dir ${file(paths.data)}`, "port 0", `tls-port ${port}`],
      `tls-cert-file ${file("certificates/redis.pem")}`,
      `tls-key-file ${file("secrets/redis.key")}`,
      `tls-ca-cert-file ${file("certificates/ca.pem")}`,
      "tls-replication yes",
    ];
  }
  const redis = [
    ...listener(redisPort),
    `aclfile ${file("secrets/users.acl")}`,
    ...settings("redis.conf", passwords),
  ];
  if (sentinelPort === undefined) {
    return [
      data,
      { path: paths.redis, text: toText(redis.filter((line) => !line.startsWith("masteruser "))) },
    ];
  }
  const [primary = "", ...replicas] = setup.members.map((node) =>
    [node.address, node.redisPort].join(" "),
  );
  redis.push(`replica-announce-ip ${address}`);
  if (member.number > 1) redis.push(`replicaof ${primary}`);
  const hasNames = setup.members.some((node) => isIP(node.address) === 0);
  const sentinel = [
    ...listener(sentinelPort),
    ...(hasNames ? ["sentinel resolve-hostnames yes", "sentinel announce-hostnames yes"] : []),
    ...settings("sentinel.conf", passwords).map((line) =>
      line.replace("PRIMARY_HOST 6379", primary),
    ),
    `sentinel announce-ip ${address}`,
    // Otherwise a Sentinel learns of the replicas only from a running primary, every ten seconds.
    ...replicas.map((replica) => `sentinel known-replica main ${replica}`),
  ];
  return [
    data,
    { path: paths.redis, text: toText(redis), isPrivate: true },
    { path: paths.sentinel, text: toText(sentinel), isPrivate: true },
  ];
}

/** Returns the ACL file, with the disabled default user and the users that have a password here. */
export function redisAcl(passwords: Passwords): string {
  return toText(
    ["redis/users.acl", "host/backup.acl"].flatMap((path) => fillSample(path, passwords)),
  );
}

/** Returns the settings of a sample that are the same on every node. */
function settings(name: string, passwords: Passwords): string[] {
  return [
    `# redis/${name} in the package @coatcheck/server explains these settings.`,
    ...fillSample(`redis/${name}`, passwords).filter(
      (line) => !/^(bind|port|dir|aclfile) /.test(line),
    ),
  ];
}

/** Fills in the passwords and their digests, and drops comments and the lines of users that have none. */
function fillSample(path: string, passwords: Passwords): string[] {
  return readSample(path)
    .split("\n")
    .flatMap((line) => {
      if (line === "" || line.startsWith("#")) return [];
      const [placeholder, user = "", digest] = /\b([A-Z]+)_PASSWORD(_SHA256)?/.exec(line) ?? [];
      if (placeholder === undefined) return [line];
      const password = passwords.get(user.toLowerCase());
      if (password === undefined) return [];
      return [
        line.replace(placeholder, digest === undefined ? password : hash("sha256", password)),
      ];
    });
}

function toText(lines: readonly string[]): string {
  return `${lines.join("\n")}\n`;
}
