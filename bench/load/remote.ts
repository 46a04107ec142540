import type { Child } from "../../test/kit/process/child.ts";
import { startBuilt } from "../runner/builds.ts";
import type { Bench } from "../runner/scenario.ts";
import type { CallResult, Calls } from "./processes/serve-calls.ts";

/** Makes a hung process fail the run. */
const CALL_TIMEOUT_MS = 300_000;

/** A child process that runs a module from `processes/`. It handles one call at a time. */
export interface Remote<Api extends Calls> {
  readonly child: Child;
  call<Name extends keyof Api & string>(
    name: Name,
    ...args: Parameters<Api[Name]>
  ): Promise<Awaited<ReturnType<Api[Name]>>>;
}

/** Starts a child process that is stopped with the scenario. Calls reject if it exits. */
export async function startRemote<Api extends Calls>(
  bench: Bench,
  file: string,
  options: Pick<NonNullable<Parameters<typeof startBuilt>[2]>, "args" | "nodeArgs" | "env"> = {},
): Promise<Remote<Api>> {
  let resolveCall: ((result: CallResult) => void) | undefined;
  const child = startBuilt(bench, `bench/load/processes/${file}.ts`, {
    ...options,
    onMessage: (result) => resolveCall?.(result as CallResult),
  });
  const ended = child.exited.then(() => ({
    error: `the child process has exited\n${child.stderr}`,
  }));
  await child.waitForLine(/^takes calls$/);
  return {
    child,
    async call(name, ...args): Promise<never> {
      const response = new Promise<CallResult>((resolve) => (resolveCall = resolve));
      const timer = setTimeout(
        () => resolveCall?.({ error: "the child process did not respond" }),
        CALL_TIMEOUT_MS,
      );
      child.send({ name, args });
      const result = await Promise.race([response, ended]);
      clearTimeout(timer);
      if ("error" in result) throw new Error(`${name} of ${file} failed: ${result.error}`);
      return result.value as never;
    },
  };
}
