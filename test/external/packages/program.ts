import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join, parse } from "node:path";

import { readManifest, type Workspace, WORKSPACES } from "../../../scripts/release/manifests.ts";
import { ROOT } from "../../kit/process/child.ts";
import { shell } from "./sandbox.ts";

const SUCCESS_LINE = "created, cached, revoked";
const TESTING = "@coatcheck/server/testing";

/** Every module in the `exports` of the three packages. */
export const ALL_ENTRIES = WORKSPACES.flatMap(entriesOf);
/** The same without the server, which runs unbundled on Node alone. */
export const SDK_ENTRIES = [...entriesOf("proto"), ...entriesOf("client")];

function entriesOf(workspace: Workspace): string[] {
  const { name, exports = {} } = readManifest(ROOT, workspace);
  return Object.entries(exports)
    .filter(([, target]) => typeof target !== "string")
    .flatMap(([subpath]) => expand(workspace, subpath))
    .map((subpath) => name + subpath.slice(1));
}

/** A subpath that ends in `*` stands for each module in that directory of the source. */
function expand(workspace: Workspace, subpath: string): string[] {
  if (!subpath.endsWith("*")) return [subpath];
  const folder = subpath.slice(0, -1);
  return readdirSync(join(ROOT, workspace, "src", folder)).map((file) => folder + parse(file).name);
}

interface ProgramOptions {
  readonly entries: readonly string[];
  /** The authority. Without one, the program starts the test authority. */
  readonly address?: string;
  /** The PEM certificate of the authority's CA. Without one, the clients use plaintext. */
  readonly ca?: Buffer;
  /** @default "import" */
  readonly loader?: "import" | "require";
  /** The last statements, which call `main`. */
  readonly start?: string;
}

/**
 * Writes the program of a cell, valid as JavaScript and as TypeScript. It loads every entry.
 * One client creates and revokes a session, and another has to cache it and then drop it.
 */
export function program(options: ProgramOptions): string {
  const { entries, address, ca, loader, start = "main();" } = options;
  const credentials =
    ca === undefined ? '"plaintext"' : `{ rootCertificates: Buffer.from(\`${String(ca)}\`) }`;
  function load(name: string, specifier: string): string {
    return loader === "require"
      ? `const ${name} = require("${specifier}");`
      : `import * as ${name} from "${specifier}";`;
  }
  const authority =
    address === undefined
      ? `await entry${entries.indexOf(TESTING)}.startTestAuthority()`
      : `{ address: "${address}", close() {} }`;
  return `
${load("sdk", "@coatcheck/client")}
${entries.map((entry, index) => load(`entry${index}`, entry)).join("\n")}

async function main() {
  for (const entry of [${entries.map((_, index) => `entry${index}`).join(", ")}]) {
    if (Object.keys(entry).length === 0) throw new Error("An entry exports nothing");
  }
  const authority = ${authority};
  const [login, orders] = ["login", "orders"].map((clientName) =>
    sdk.createSessionClient({ target: authority.address, credentials: ${credentials}, tenantId: "acme", clientName }));
  await login.ready();
  const { token } = await login.create({ subject: "ada" });
  async function until(wanted = "", validUntilMs = Infinity) {
    for (const endsAtMs = Date.now() + 60000; Date.now() < endsAtMs; ) {
      const isLate = Date.now() > validUntilMs;
      const answer = await orders.validate(token);
      if (answer.kind === "valid" && isLate) throw new Error("A revoked session is still valid");
      if (answer.kind === "valid" && answer.source === wanted) return;
      if (answer.kind === "invalid" && answer.outcome === wanted) return;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    throw new Error("No validation returned " + wanted);
  }
  await until("cache");
  const { effectiveWithinMs } = await login.revoke({ token }, { reason: "user-logout" });
  await until("revoked", Date.now() + effectiveWithinMs);
  await Promise.all([login.close(), orders.close()]);
  await authority.close();
  console.log("${SUCCESS_LINE}");
}
${start}
`;
}

/** Runs shell commands that start a `program`. Throws unless the program completes. */
export async function runProgram(...command: Parameters<typeof shell>): Promise<void> {
  const output = await shell(...command);
  assert(output.includes(SUCCESS_LINE), `The program ended early: ${output}`);
}
