import type { Child } from "../../test/kit/process/child.js";
import { startBuilt } from "../runner/builds.js";
import type { Bench } from "../runner/scenario.js";
import type { Answer, Calls } from "./processes/answer-calls.js";

/** The longest that a call may take, in ms: a process that hangs fails the run. */
const CALL_MS_MAX = 300_000;

/** A child process that runs a module from `processes/`. It handles one call at a time. */
interface Remote<Offered extends Calls> {
  readonly child: Child;
  call<Name extends keyof Offered & string>(
    name: Name,
    ...args: Parameters<Offered[Name]>
  ): Promise<Awaited<ReturnType<Offered[Name]>>>;
}

/** Starts a child process that is stopped with the scenario. Calls reject if it exits. */
export async function startRemote<Offered extends Calls>(
  bench: Bench,
  file: string,
  options: Pick<NonNullable<Parameters<typeof startBuilt>[2]>, "args" | "nodeArgs" | "build"> = {},
): Promise<Remote<Offered>> {
  let settle: ((answer: Answer) => void) | undefined;
  const child = startBuilt(bench, `bench/load/processes/${file}.ts`, {
    ...options,
    onMessage: (answer) => settle?.(answer as Answer),
  });
  const ended = child.exited.then(() => ({
    error: `the child process has exited\n${child.stderr}`,
  }));
  await child.waitForLine(/^takes calls$/);
  return {
    child,
    async call(name, ...args): Promise<never> {
      const answered = new Promise<Answer>((resolve) => (settle = resolve));
      const timer = setTimeout(
        () => settle?.({ error: "the child process did not respond" }),
        CALL_MS_MAX,
      );
      child.send({ name, args });
      const answer = await Promise.race([answered, ended]);
      clearTimeout(timer);
      if ("error" in answer) throw new Error(`${name} of ${file} failed: ${answer.error}`);
      return answer.value as never;
    },
  };
}
