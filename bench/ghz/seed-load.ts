import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { type Connection } from "#server/cli/common/connection.js";
import { type ConnectionOptions, readTransportSecurity } from "#server/cli/common/credentials.js";

import { ROOT } from "../../test/kit/process/child.js";
import { createSessions, newSubjects, type SeededSession } from "../runner/seed.js";
import { partsOf, type WorkloadPart } from "./workloads.js";

/** The authority under test, and the directory for its ghz files. Paths are absolute. */
export interface LoadTarget {
  readonly options: ConnectionOptions;
  readonly connection: Connection;
  readonly tenantId: string;
  readonly folder: string;
}

export function filesOf(
  target: LoadTarget,
  load: string,
  part: string,
): Record<"config" | "data" | "metadata", string> {
  const base = join(target.folder, load, part);
  return { config: `${base}.json`, data: `${base}.data.json`, metadata: `${base}.metadata.json` };
}

interface SeedOptions {
  /** Overrides each part's number of subjects. */
  readonly subjects?: number | undefined;
  /** Existing sessions to use instead of new ones. */
  readonly sessions?: readonly SeededSession[];
}

/** Creates the sessions of a load and writes its files. Returns the paths for `ghz --config`. */
export async function seedLoad(
  target: LoadTarget,
  load: string,
  seeding: SeedOptions = {},
): Promise<string[]> {
  const { options, connection, tenantId } = target;
  const paths: string[] = [];
  for (const part of partsOf(load)) {
    const sessions =
      seeding.sessions ??
      (await createSessions(connection, { tenantId, subjects: subjectsOf(part, seeding) }));
    const files = filesOf(target, load, part.name);
    // Tokens and the service key go in files, because other users can read a command line.
    writePrivate(files.data, part.requests(tenantId, sessions));
    writePrivate(files.metadata, connection.metadata.getMap());
    writePrivate(files.config, {
      ...part.config,
      ...(part.isSingleUse === true && { total: sessions.length }),
      host: options.target,
      insecure: readTransportSecurity(options) === "plaintext",
      cacert: options.ca,
      cert: options.cert,
      key: options.key,
      protoset: `${ROOT}proto/descriptors.binpb`,
      "data-file": files.data,
      "metadata-file": files.metadata,
    });
    paths.push(files.config);
  }
  return paths;
}

function subjectsOf(part: WorkloadPart, seeding: SeedOptions): string[] {
  if (part.subjects === 0) return [];
  const subjects = newSubjects(seeding.subjects ?? part.config.total ?? part.subjects);
  return Array.from({ length: part.sessionsEach ?? 1 }, () => subjects).flat();
}

function writePrivate(path: string, content: object): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  // An existing file would keep its mode.
  rmSync(path, { force: true });
  writeFileSync(path, JSON.stringify(content, undefined, 1), { mode: 0o600, flag: "wx" });
}
