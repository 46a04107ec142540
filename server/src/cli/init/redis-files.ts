import { hash } from "node:crypto";
import { readFileSync } from "node:fs";

/*
 * Derives the files of a single Redis node from the samples in server/redis, so that the settings
 * and the ACL are maintained in one place.
 */

const SAMPLES = new URL("../../../redis/", import.meta.url);

/** The port and the absolute paths of a Redis node. */
interface RedisNode {
  readonly port: number;
  readonly dataPath: string;
  readonly aclPath: string;
}

/** Returns the text of redis.conf, without the sample's comments and its login for replicas. */
export function redisConfiguration({ port, dataPath, aclPath }: RedisNode): string {
  const values = new Map([
    ["port", String(port)],
    ["dir", JSON.stringify(dataPath)],
    ["aclfile", JSON.stringify(aclPath)],
  ]);
  const lines = readSample("redis.conf").flatMap((line) => {
    const [name = ""] = line.split(" ", 1);
    if (name === "masteruser" || name === "masterauth") return [];
    const value = values.get(name);
    return [value === undefined ? line : `${name} ${value}`];
  });
  return [
    "# A single Redis node for Coatcheck. redis/redis.conf in the package @coatcheck/server",
    "# explains these settings, and has those for replicas and TLS.",
    ...lines,
    "",
  ].join("\n");
}

/** Returns the ACL file, with the disabled default user and the users that have a password here. */
export function redisAcl(passwords: ReadonlyMap<string, string>): string {
  const lines = readSample("users.acl").flatMap((line) => {
    const [, user = ""] = line.split(" ", 2);
    if (user === "default") return [line];
    const password = passwords.get(user);
    return password === undefined ? [] : [line.replace(/#\w+/, `#${hash("sha256", password)}`)];
  });
  return `${lines.join("\n")}\n`;
}

function readSample(name: string): string[] {
  const lines = readFileSync(new URL(name, SAMPLES), "utf8").split(/\r?\n/);
  return lines.filter((line) => line !== "" && !line.startsWith("#"));
}
