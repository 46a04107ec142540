// `npm run release`: the steps of a release, one per call. See docs/internals/releasing.md.
//
//   --set-version <version>    sets the version everywhere and starts its section of the changelog
//   --check-version            fails unless the version is above that of every release
//   [--repository <address>]   packs into release/, with bills of materials, audit and checksums
//   --publish <registry>       publishes release/ [--skip-audit] [--skip-provenance]

import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { attempt, run } from "./release/command.ts";
import { inspectDependencies } from "./release/dependencies.ts";
import { tarballName, WORKSPACES } from "./release/manifests.ts";
import { pack } from "./release/pack.ts";
import { publishBlockers, readRecord, writeRecord } from "./release/record.ts";
import { isInChangelog, readVersion, requireRaisedVersion, setVersion } from "./release/version.ts";
import { ROOT } from "./run-tool.ts";

const FOLDER = join(ROOT, "release");

try {
  await main();
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      "set-version": { type: "string" },
      "check-version": { type: "boolean" },
      repository: { type: "string" },
      publish: { type: "string" },
      "skip-audit": { type: "boolean", default: false },
      "skip-provenance": { type: "boolean", default: false },
    },
  });
  const { "set-version": version, repository, publish: registry } = values;
  if ([version, repository, registry].filter((value) => value !== undefined).length > 1) {
    throw new Error("Give one of --set-version, --repository and --publish at a time");
  }
  if (values["check-version"] === true) {
    const releases = readFileSync(join(ROOT, "test/compat/releases.txt"), "utf8");
    await requireRaisedVersion(ROOT, releases.match(/^\w+/gm) ?? []);
  } else if (version !== undefined) {
    setVersion(ROOT, version);
    console.log(`The version is ${version}. Describe its changes in CHANGELOG.md.`);
  } else if (registry !== undefined) {
    await publish(registry, { audit: values["skip-audit"], provenance: values["skip-provenance"] });
  } else {
    await build(repository?.replace(/(?:\.git)?\/?$/, ""));
  }
}

async function build(repository: string | undefined): Promise<void> {
  if (repository !== undefined) requireUrl("--repository", repository);
  const version = readVersion(ROOT);
  const commit = await cleanCommit();
  console.log(`Building and packing ${version}`);
  rmSync(FOLDER, { recursive: true, force: true });
  await pack(FOLDER, repository);
  const audit = await inspectDependencies(FOLDER, version);
  const record = {
    version,
    commit,
    repository,
    audit,
    isInChangelog: isInChangelog(ROOT, version),
  };
  writeRecord(FOLDER, record);
  for (const name of readdirSync(FOLDER)) console.log(`  release/${name}`);
  console.log(`The tarballs can be installed. Nothing was published. Audit: ${audit}.`);
  for (const blocker of publishBlockers(record, false))
    console.log(`Not for publishing: ${blocker}`);
  if (audit === "failed") process.exitCode = 1;
}

async function publish(
  registry: string,
  skip: Record<"audit" | "provenance", boolean>,
): Promise<void> {
  // npm would fall back to its default registry if the value is not a URL.
  requireUrl("--publish", registry);
  if (!existsSync(FOLDER)) throw new Error("Cannot publish: npm run release has to pack first");
  const record = readRecord(FOLDER);
  const blockers = publishBlockers(record, skip.audit);
  if (blockers.length > 0) throw new Error(`Cannot publish: ${blockers.join("; ")}`);
  const flags = [
    `--registry=${registry}`,
    // The scope's registry in a user's .npmrc would win over --registry.
    `--@coatcheck:registry=${registry}`,
    `--provenance=${!skip.provenance}`,
    `--tag=${record.version.includes("-") ? "next" : "latest"}`,
  ];
  for (const workspace of WORKSPACES) {
    const tarball = join(FOLDER, tarballName(workspace, record.version));
    console.log((await run(["npm", "publish", tarball, ...flags], ROOT)).trim());
  }
}

function requireUrl(option: string, value: string): void {
  if (!URL.canParse(value) || !/^https?:\/\/[^@\s]+$/.test(value)) {
    throw new Error(`${option} must be an http(s) address without a user or password`);
  }
}

async function cleanCommit(): Promise<string | undefined> {
  const { stdout, failure } = await attempt(["git", "status", "--porcelain"], ROOT);
  if (failure !== undefined || stdout !== "") return undefined;
  return (await run(["git", "rev-parse", "HEAD"], ROOT)).trim();
}
