import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { beforeEach, describe, expect, it } from "vitest";

import { auditOf } from "../../../scripts/release/dependencies.ts";
import { relink } from "../../../scripts/release/links.ts";
import { readManifest, WORKSPACES, writeJson } from "../../../scripts/release/manifests.ts";
import {
  publishBlockers,
  readRecord,
  type ReleaseRecord,
  writeRecord,
} from "../../../scripts/release/record.ts";
import { readVersion, setVersion, VERSION_COPIES } from "../../../scripts/release/version.ts";
import { ROOT, startChild } from "../../kit/process/child.ts";
import { testFolder } from "../../kit/process/test-folder.ts";

let folder: string;

beforeEach(() => {
  folder = testFolder();
});

describe("a new version", () => {
  beforeEach(() => {
    const names = ["", ...WORKSPACES];
    const manifests = names.map((name) => join(name, "package.json"));
    for (const path of [...manifests, ...Object.keys(VERSION_COPIES)]) {
      cpSync(join(ROOT, path), join(folder, path));
    }
    writeJson(join(folder, "package-lock.json"), {
      packages: {
        ...Object.fromEntries(names.map((name) => [name, readManifest(ROOT, name)])),
        "node_modules/other": { version: "0.1.0" },
      },
    });
    writeFileSync(join(folder, "CHANGELOG.md"), "## 0.1.0 - 2030-01-02\n\n- News\n");
    setVersion(folder, "9.8.7");
  });

  it("reaches the manifests, the SDK, the chart, the lock file and the changelog", () => {
    expect(readVersion(folder)).toBe("9.8.7");
    expect(readFileSync(join(folder, "deploy/helm/coatcheck/Chart.yaml"), "utf8")).toContain(
      "\nversion: 9.8.7\nappVersion: 9.8.7\n",
    );
    expect(JSON.parse(readFileSync(join(folder, "package-lock.json"), "utf8"))).toMatchObject({
      version: "9.8.7",
      packages: {
        server: { version: "9.8.7", peerDependencies: { "@coatcheck/proto": "9.8.7" } },
        "": { version: "9.8.7", dependencies: { "@coatcheck/proto": "file:proto" } },
        "node_modules/other": { version: "0.1.0" },
      },
    });
    expect(readFileSync(join(folder, "CHANGELOG.md"), "utf8")).toBe(
      "## 9.8.7\n\n## 0.1.0 - 2030-01-02\n\n- News\n",
    );
  });

  it.each([
    ["v1.0.0", "must be like"],
    ["1.0", "must be like"],
    ["9.8.7", "already has"],
    ["0.1.0", "already has"],
  ])("is refused: %s", (version, message) => {
    expect(() => {
      setVersion(folder, version);
    }).toThrow(message);
  });

  it("is rejected while a package depends on an older one", () => {
    const peerDependencies = { "@coatcheck/proto": "9.8.6" };
    writeJson(join(folder, "client/package.json"), { version: "9.8.7", peerDependencies });

    expect(() => readVersion(folder)).toThrow("not in step: 9.8.7, 9.8.6");
  });
});

describe("publishing", () => {
  const fit: ReleaseRecord = {
    version: "1.0.0",
    commit: "abc",
    repository: "https://example.com/coatcheck",
    isInChangelog: true,
    audit: "passed",
  };

  it.each<Partial<ReleaseRecord>>([
    { commit: undefined },
    { repository: undefined },
    { isInChangelog: false },
    { audit: "failed" },
  ])("is refused, even if the audit is skipped, with %o", (flaw) => {
    expect(publishBlockers({ ...fit, ...flaw }, true)).toHaveLength(1);
  });

  it("needs an audit unless it is explicitly skipped", () => {
    expect(publishBlockers(fit, false)).toEqual([]);
    expect(publishBlockers({ ...fit, audit: "unavailable" }, false)).toHaveLength(1);
    expect(publishBlockers({ ...fit, audit: "unavailable" }, true)).toEqual([]);
  });

  it.each([
    [{ message: "405 Method Not Allowed" }, "unavailable"],
    [{ metadata: { vulnerabilities: { moderate: 1, high: 0, critical: 0 } } }, "passed"],
    [{ metadata: { vulnerabilities: { high: 1, critical: 0 } } }, "failed"],
    [{ metadata: { vulnerabilities: { high: 0, critical: 1 } } }, "failed"],
  ])("reads the audit %j as %s", (report, audit) => {
    expect(auditOf(JSON.stringify(report))).toBe(audit);
  });

  it("is refused once a file has changed", () => {
    writeFileSync(join(folder, "a.tgz"), "packed");
    writeRecord(folder, fit);
    expect(readRecord(folder)).toEqual(fit);

    writeFileSync(join(folder, "a.tgz"), "changed");

    expect(() => readRecord(folder)).toThrow("do not match SHA256SUMS");
  });

  it("never falls back to the default registry", async () => {
    // If the guard is removed, npm still publishes nothing.
    const env = { npm_config_dry_run: "true" };
    const child = startChild("scripts/release.ts", { args: ["--publish", "yes"], env });

    expect((await child.exited).code).toBe(1);
    expect(child.stderr).toContain("--publish must be an http(s) address");
  });
});

describe("a link in a packed document", () => {
  const workspace = "server";

  it.each([
    ["README.md", "edge/nginx.conf", "edge/nginx.conf"],
    ["README.md", "../docs/install.md#jest", "docs/install.md#jest"],
    ["docs/sdk/web.md", "../install.md", "../install.md"],
    ["docs/sdk/web.md", "#cookies", "#cookies"],
    ["docs/sdk/web.md", "https://example.org/a", "https://example.org/a"],
    ["docs/sdk/web.md", "../../CHANGELOG.md", "../../CHANGELOG.md"],
    ["docs/sdk/web.md", "../../server/edge/nginx.conf", "../../edge/nginx.conf"],
    ["CHANGELOG.md", "docs/install.md", "docs/install.md"],
  ])("in %s to %s leads to the package's own copy", (name, link, changed) => {
    const baseUrl = "https://example.com";

    expect(relink(`[in](${link})`, name, { workspace, baseUrl })).toBe(`[in](${changed})`);
  });

  it.each([
    ["https://example.com", "[out](https://example.com/README.md#top)"],
    [undefined, "out (`README.md#top` in the repository)"],
  ])("names the repository if the file is not packed, with the base %s", (baseUrl, changed) => {
    const target = { workspace, baseUrl };

    expect(relink("[out](../README.md#top)", "README.md", target)).toBe(changed);
    expect(relink("![out](../../README.md#top)", "docs/sdk/web.md", target)).toBe(changed);
  });

  it("does not repeat a path that is also the link's text", () => {
    expect(relink("[`bench`](../bench)", "README.md", { workspace, baseUrl: undefined })).toBe(
      "`bench` in the repository",
    );
  });
});
