import { spawn } from "node:child_process";

/** The time of one run, in s: enough for a few of the faults. */
const SECONDS = 20;

/** Runs the fault harness in a tree with the matching faults, and returns the violations. */
export async function runHarness(
  tree: string,
  faults: readonly string[],
): Promise<readonly string[]> {
  const child = spawn(
    process.execPath,
    [
      ...["--conditions=@coatcheck/source", "test/guarantee/harness/run.ts"],
      ...["--seconds", String(SECONDS), ...faults],
    ],
    // The histories are deleted with the tree.
    { cwd: tree, env: { ...process.env, TMPDIR: tree }, stdio: ["ignore", "pipe", "inherit"] },
  );
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => (output += text));
  await new Promise((resolve, reject) => {
    child.once("error", reject);
    child.once("close", resolve);
  });
  const found = [...output.matchAll(/^ {2}(\S+) at \d+ ms: (.+)$/gm)];
  const labels = new Map(found.map(([, label = "", message = ""]) => [label, message]));
  // An overloaded machine and a fault that was not injected do not count as kills.
  for (const label of ["I15", "no-fault"]) labels.delete(label);
  return [...labels].map(([label, message]) => `${label}: ${message}`);
}
