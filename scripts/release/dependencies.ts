import { mkdirSync, mkdtempSync, cpSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { attempt, run } from "./command.ts";
import { tarballName, WORKSPACES, writeJson } from "./manifests.ts";

/** The outcome of `npm audit`. Only findings that are high or critical count (B-21). */
export type Audit = "passed" | "failed" | "unavailable";

/**
 * Writes a CycloneDX SBOM beside each tarball in `folder`, and audits the dependencies. Both use
 * freshly resolved versions, because users do not get our lock file. Embedded packages have the
 * versions that ship.
 */
export async function inspectDependencies(folder: string, version: string): Promise<Audit> {
  const scratch = mkdtempSync(join(tmpdir(), "coatcheck-sbom-"));
  try {
    // npm names the SBOM's root component after the folder.
    const project = join(scratch, "coatcheck");
    mkdirSync(project);
    writeJson(join(project, "package.json"), { name: "coatcheck", version });
    for (const workspace of WORKSPACES) {
      const tarball = tarballName(workspace, version);
      cpSync(join(folder, tarball), join(project, tarball));
      const embedded = workspace === "server" ? await embeddedIn(tarball, project) : [];
      const install = ["npm", "install", "--package-lock-only", "--no-audit"] as const;
      await run([...install, `./${tarball}`, ...embedded], project);
      const sbom = await run(
        ["npm", "sbom", "--package-lock-only", "--sbom-format=cyclonedx"],
        project,
      );
      writeFileSync(
        join(folder, tarball.replace(/tgz$/, "cdx.json")),
        sbom.replaceAll(`${project}/`, ""),
      );
    }
    const { stdout } = await attempt(["npm", "audit", "--json"], project);
    const audit = auditOf(stdout);
    if (audit !== "unavailable") writeFileSync(join(folder, "audit.json"), stdout);
    return audit;
  } finally {
    rmSync(scratch, { recursive: true });
  }
}

/** Returns `name@version` of each package that scripts/embed.mjs has built into a tarball. */
async function embeddedIn(tarball: string, folder: string): Promise<string[]> {
  const text = await run(
    ["tar", "-xzOf", tarball, "package/dist/THIRD-PARTY-LICENSES.txt"],
    folder,
  );
  return [...text.matchAll(/^==== (\S+) (\S+) ====$/gm)].map((match) => match.slice(1).join("@"));
}

/** Reads the output of `npm audit --json`, whose exit code is 1 for findings and failures alike. */
export function auditOf(json: string): Audit {
  const { metadata } = JSON.parse(json) as {
    metadata?: { vulnerabilities: { high: number; critical: number } };
  };
  if (metadata === undefined) return "unavailable";
  const { high, critical } = metadata.vulnerabilities;
  return high + critical === 0 ? "passed" : "failed";
}
