import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { basename, join } from "node:path";

import { readManifest } from "../../../scripts/release/manifests.ts";
import { ROOT } from "../../../scripts/run-tool.ts";

/** An entry of package-lock.json. Its other fields have the same format as in a registry. */
interface LockEntry {
  /** The real name of a package that is installed under an alias. */
  readonly name?: string;
  readonly version: string;
  /** Absent for workspaces. */
  readonly integrity?: string;
  readonly dependencies?: Record<string, string>;
}

/** A registry's metadata for one package. */
interface Packument {
  readonly name: string;
  readonly "dist-tags": { latest: string };
  readonly versions: Record<string, object>;
}

/**
 * Points npm in all child processes at a loopback registry that lists only the versions in the root
 * package-lock.json. npm still resolves each project from its declared dependencies. It takes the
 * tarballs from its cache or from `upstream`, and checks them against the locked hashes.
 */
export async function useLockedRegistry(upstream: string): Promise<void> {
  const packuments = lockedPackuments(upstream);
  const server = createServer((request, response) => {
    const packument = packuments.get((request.url ?? "").slice(1).replace(/%2f/i, "/"));
    response.writeHead(packument === undefined ? 404 : 200, {
      "content-type": "application/json",
      "cache-control": "no-store",
    });
    response.end(JSON.stringify(packument ?? { error: "not in the root package-lock.json" }));
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");

  const { env } = process;
  const noProxy = env["npm_config_noproxy"] ?? "";
  const settings = {
    npm_config_registry: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    npm_config_replace_registry_host: "never",
    npm_config_noproxy: [noProxy, env["no_proxy"], env["NO_PROXY"], "127.0.0.1"]
      .filter(Boolean)
      .join(),
  };
  // npm reads both spellings, in no defined order.
  for (const [name, value] of Object.entries(settings)) env[name] = env[name.toUpperCase()] = value;
}

function lockedPackuments(upstream: string): Map<string, Packument> {
  const lock = JSON.parse(readFileSync(join(ROOT, "package-lock.json"), "utf8")) as {
    packages: Record<string, LockEntry>;
  };
  const { overrides = {} } = readManifest(ROOT) as { overrides?: Record<string, string | object> };
  const packuments = new Map<string, Packument>();
  for (const [path, entry] of Object.entries(lock.packages)) {
    const { name = path.replace(/.*node_modules\//, ""), version, integrity } = entry;
    if (integrity === undefined) continue;
    const packument: Packument = packuments.get(name) ?? {
      name,
      "dist-tags": { latest: version },
      versions: {},
    };
    const tarball = `${upstream.replace(/\/$/, "")}/${name}/-/${basename(name)}-${version}.tgz`;
    // An override can lock a dependency at a version outside its declared range.
    const override = overrides[name];
    const dependencies = { ...entry.dependencies, ...(typeof override === "object" && override) };
    packument.versions[version] = { ...entry, name, dependencies, dist: { tarball, integrity } };
    if (path === `node_modules/${name}`) packument["dist-tags"].latest = version;
    packuments.set(name, packument);
  }
  return packuments;
}
