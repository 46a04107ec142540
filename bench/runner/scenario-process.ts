import { messageOf, runCommand } from "./command.js";
import { loadScenario, runScenario } from "./run-scenario.js";
import type { Bench, Findings } from "./scenario.js";

/** The argument of this process, as JSON: the scenario that it runs. */
export interface Order extends Pick<Bench, "quick" | "profileFolder"> {
  readonly name: string;
}

/** A message to `bench/run.ts`. */
export interface Word extends Partial<Findings> {
  readonly question?: string;
  readonly progress?: string;
  readonly failure?: string;
}

process.on("disconnect", () => process.exit(130));

await runCommand(async () => {
  const order = JSON.parse(process.argv[2] ?? "") as Order;
  try {
    const scenario = await loadScenario(order.name);
    await say({ question: scenario.question });
    await say(
      await runScenario(scenario, {
        ...order,
        progress: (progress) => process.send?.({ progress }),
      }),
    );
    return true;
  } catch (error) {
    await say({ failure: messageOf(error) });
    return false;
  }
});

async function say(word: Word): Promise<void> {
  await new Promise((resolve) => process.send?.(word, undefined, undefined, resolve));
}
