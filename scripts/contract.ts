import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { type OriginalMembers, renderContractTypes } from "./contract-types.js";
import { ROOT, runTool } from "./run-tool.js";

/** The contract as a FileDescriptorSet, with its comments. */
export const DESCRIPTORS = "proto/descriptors.binpb";

/** Read and written: the generator appends new types, so this file is never deleted or edited. */
const ORIGINAL_MEMBERS = "proto/original-members.json";

/** The generated files of the contract, relative to the output root. */
export const GENERATED = ["proto/src/gen", DESCRIPTORS, ORIGINAL_MEMBERS] as const;

/** The committed image `buf breaking` compares with. */
export const BASELINE = "proto/baseline.binpb";

/** Generates the contract's files under `root`. Returns an error message on failure. */
export function generateInto(root: string): string | undefined {
  mkdirSync(join(root, "proto"), { recursive: true });
  const steps = [
    ["generate", "--template", "proto/buf.gen.yaml", "--output", root],
    ["build", "--output", join(root, DESCRIPTORS), "--as-file-descriptor-set"],
  ];
  for (const step of steps) {
    const { ok, output } = runTool("buf", step);
    if (!ok) return output;
  }
  const { source, original } = renderContractTypes(
    readFileSync(join(root, DESCRIPTORS)),
    JSON.parse(readFileSync(join(ROOT, ORIGINAL_MEMBERS), "utf8")) as OriginalMembers,
  );
  writeFileSync(join(root, "proto/src/gen/contract.ts"), source);
  writeFileSync(join(root, ORIGINAL_MEMBERS), `${JSON.stringify(original, undefined, 2)}\n`);
  return undefined;
}

/** Rebuilds the baseline from the current .proto files. */
export function writeBaseline(): string | undefined {
  const { ok, output } = runTool("buf", ["build", "--output", BASELINE, "--exclude-source-info"]);
  return ok ? undefined : output;
}
