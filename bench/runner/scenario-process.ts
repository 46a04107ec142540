import type { Selection } from "./arguments.ts";
import { messageOf, runCommand } from "./command.ts";
import { loadScenario, runScenario } from "./run-scenario.ts";
import type { Bench, Findings } from "./scenario.ts";

/** The argument of this process, as JSON. */
export interface RunRequest extends Selection, Pick<Bench, "quick" | "profileFolder"> {
  readonly name: string;
}

/** A message to `bench/run.ts`. */
export interface RunUpdate extends Partial<Findings> {
  readonly question?: string;
  readonly progress?: string;
  readonly failure?: string;
}

process.on("disconnect", () => process.exit(130));

await runCommand(async () => {
  const request = JSON.parse(process.argv[2] ?? "") as RunRequest;
  try {
    const scenario = await loadScenario(request.name);
    await send({ question: scenario.question });
    const options = Object.entries(scenario.options ?? {}).map(
      ([flag, option]) => [flag, request.options[flag] ?? option.default] as const,
    );
    await send(
      await runScenario(scenario, {
        ...request,
        parts: request.parts.length > 0 ? request.parts : (scenario.parts ?? []),
        options: Object.fromEntries(options),
        progress: (progress) => process.send?.({ progress }),
      }),
    );
    return true;
  } catch (error) {
    await send({ failure: messageOf(error) });
    return false;
  }
});

async function send(update: RunUpdate): Promise<void> {
  await new Promise((resolve) => process.send?.(update, undefined, undefined, resolve));
}
