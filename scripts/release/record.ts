import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Audit } from "./dependencies.ts";
import { writeJson } from "./manifests.ts";

const RECORD = "release.json";
const CHECKSUMS = "SHA256SUMS";

/** The properties of a packed release that decide whether it may be published. */
export interface ReleaseRecord {
  readonly version: string;
  /** Undefined if the tree differed from its commit, or had none. */
  readonly commit: string | undefined;
  readonly repository: string | undefined;
  readonly isInChangelog: boolean;
  readonly audit: Audit;
}

/** Writes the record into a release's folder, and then the checksums of all its files. */
export function writeRecord(folder: string, record: ReleaseRecord): void {
  writeJson(join(folder, RECORD), record);
  writeFileSync(join(folder, CHECKSUMS), checksumsOf(folder));
}

/** Reads the record. Throws if a file of the folder has changed since it was written. */
export function readRecord(folder: string): ReleaseRecord {
  if (readFileSync(join(folder, CHECKSUMS), "utf8") !== checksumsOf(folder)) {
    throw new Error(`The files in ${folder} do not match ${CHECKSUMS}: pack them again`);
  }
  return JSON.parse(readFileSync(join(folder, RECORD), "utf8")) as ReleaseRecord;
}

/** Lists the reasons against publishing. `skipAudit` excuses a missing audit, never a failed one. */
export function publishBlockers(record: ReleaseRecord, skipAudit: boolean): string[] {
  return [
    record.commit === undefined && "the tree has changes that are not committed",
    record.repository === undefined && "no --repository was given",
    !record.isInChangelog && `the changelog has no section ${record.version}: see --set-version`,
    record.audit === "failed" && "npm audit found a high or critical vulnerability: see audit.json",
    record.audit === "unavailable" && !skipAudit && "npm audit got no response from the registry",
  ].filter((blocker) => blocker !== false);
}

/** The text that `sha256sum --check` reads. */
function checksumsOf(folder: string): string {
  const names = readdirSync(folder).filter((name) => name !== CHECKSUMS);
  return names
    .sort()
    .map((name) => {
      const bytes = readFileSync(join(folder, name));
      return `${createHash("sha256").update(bytes).digest("hex")}  ${name}\n`;
    })
    .join("");
}
