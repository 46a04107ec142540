import { chooseScenarios, formatFindings, type Scenario } from "../../../test/kit/scenario.js";
import { AUDIT_READERS } from "../../load/flood/audit-readers.js";
import { HEAVY_CALLS } from "../../load/flood/heavy-calls.js";
import { UNREAD_REPLIES } from "../../load/flood/unread-replies.js";

/*
 * Floods one authority with a real Redis and prints what became of everybody else. The
 * verdict depends on the machine, so it is a command and not a test. Arguments name the
 * scenarios; without any, all run.
 */

const SCENARIOS: readonly Scenario[] = [...UNREAD_REPLIES, ...HEAVY_CALLS, ...AUDIT_READERS];

async function main(names: readonly string[]): Promise<void> {
  let missed = 0;
  for (const scenario of chooseScenarios(SCENARIOS, names)) {
    print(`${scenario.name}: ${scenario.description}\n`);
    const findings = await scenario.run();
    missed += findings.filter(({ isWithin }) => isWithin === false).length;
    print(formatFindings(findings));
  }
  print(
    missed === 0
      ? "Passed: every measurement is within its limit\n"
      : `FAILED: ${String(missed)} measurements are outside their limits\n`,
  );
  process.exitCode = missed === 0 ? 0 : 1;
}

function print(text: string): void {
  process.stdout.write(text);
}

main(process.argv.slice(2)).catch((error: unknown) => {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
});
