// The Compose file's properties that `docker compose config` does not check.

import { readFileSync } from "node:fs";

import { checkVersion } from "#server/store/redis/doctor/version.ts";
import { expect, it } from "vitest";
import { parse } from "yaml";

import { filesUnder } from "../kit/docs/files.ts";
import { ROOT } from "../kit/process/child.ts";

interface Service {
  readonly image: string;
  readonly build?: object;
  readonly depends_on?: object;
  readonly pull_policy?: string;
  readonly volumes?: readonly string[];
}

const COMPOSE = read("docker-compose.yml");
const { services } = parse(COMPOSE, { merge: true }) as { services: Record<string, Service> };

function read(path: string): string {
  return readFileSync(ROOT + path, "utf8");
}

it("builds the authority's image once, and does not pull it for the other instance", () => {
  const users = Object.entries(services).filter(([, { image }]) => image === "coatcheck");
  const sources = users.map(([name, { build, pull_policy }]) => [name, build ?? pull_policy]);

  expect(sources).toEqual([
    ["authority-a", { context: ".", dockerfile: "server/Dockerfile" }],
    ["authority-b", "never"],
  ]);
  expect(Object.keys(services["authority-b"]?.depends_on ?? {})).toEqual(["redis", "authority-a"]);
});

it("names only Redis images of an exact release that the authority accepts", () => {
  const texts = [
    ...[COMPOSE, read("README.md")],
    ...["docs", "deploy", "examples", ".github"]
      .flatMap((folder) => filesUnder(folder, ".md", ".yml", ".yaml"))
      .map(({ text }) => text),
  ];
  // A port has four digits.
  const tags = texts.join("\n").match(/(?<=\bredis:)(?:\d{1,2}\b[\d.]*|latest|alpine)/g) ?? [];

  expect(services["redis"]?.image).toContain(`redis:${String(tags[0])}`);
  for (const tag of tags) {
    expect(tag).toMatch(/^\d+\.\d+\.\d+$/);
    expect(checkVersion({ info: new Map([["redis_version", tag]]) }).level, tag).toBe("ok");
  }
});

it("documents a command that makes every mounted file of the clone readable", () => {
  const [command = "", folder = ""] = /chmod -R a\+rX (\S+)/.exec(COMPOSE) ?? [];
  const mounts = Object.values(services)
    .flatMap(({ volumes = [] }) => volumes)
    .filter((volume) => volume.startsWith("."));

  expect(folder).toBe("server/observability");
  expect(mounts.filter((mount) => !mount.startsWith(`./${folder}`))).toEqual([]);
  expect(read("docs/operations/containers.md")).toContain(command);
});
