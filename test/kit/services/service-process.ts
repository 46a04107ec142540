import { fork, type ChildProcess } from "node:child_process";
import { extname } from "node:path";
import { fileURLToPath } from "node:url";

import type { AnswerMessage, CallMessage, CallName, ServiceCalls } from "./messages.js";

/** A process of the demo. Killing it twice does nothing. */
export interface Actor {
  readonly pid: number;
  kill(): void;
}

/** A service process and the questions it answers. */
export interface ServiceProcess extends Actor {
  readonly name: string;
  call<Name extends CallName>(
    name: Name,
    ask: ServiceCalls[Name]["ask"],
  ): Promise<ServiceCalls[Name]["answer"]>;
}

/** The addresses of the authority for a service: one for calls and Sync, one for the stream. */
interface ServiceTargets {
  readonly target: string;
  readonly watchTarget: string;
}

// The demo runs from the sources and from the build; its processes run from the same one.
const EXTENSION = extname(fileURLToPath(import.meta.url));
const EXEC_ARGV =
  EXTENSION === ".ts" ? ["--conditions=@coatcheck/source", "--import=tsx"] : process.execArgv;

/** The beginning of the demo's keys, so that in a shared Redis it meets nobody's sessions. */
export const DEMO_NAMESPACE = "coatcheck-demo:";

/** The authority's process. `ended` rejects when it ends, and settles in no other way. */
export interface DemoAuthority extends Actor {
  readonly ended: Promise<never>;
}

/**
 * Starts the authority on `port`. It takes its store from the environment, as `npm start` does;
 * in a Redis it keeps to keys of its own.
 */
export function startAuthority(port: number): DemoAuthority {
  const entry = new URL(`authority${EXTENSION}`, import.meta.url);
  const child = fork(fileURLToPath(entry), [], {
    env: {
      ...process.env,
      COATCHECK_LISTEN: `127.0.0.1:${String(port)}`,
      COATCHECK_NAMESPACE: DEMO_NAMESPACE,
      COATCHECK_LOG_LEVEL: "warn",
    },
    execArgv: EXEC_ARGV,
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  return { ...actor(child), ended: endOf(child, "authority") };
}

/** Starts a service and resolves once its SDK is ready. */
export async function startServiceProcess(
  name: string,
  targets: ServiceTargets,
): Promise<ServiceProcess> {
  const entry = new URL(`service${EXTENSION}`, import.meta.url);
  const child = fork(fileURLToPath(entry), [name, targets.target, targets.watchTarget], {
    execArgv: EXEC_ARGV,
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  const waiting = new Map<number, (message: AnswerMessage) => void>();
  const ended = endOf(child, `service "${name}"`);
  child.on("message", (message: AnswerMessage) => waiting.get(message.id)?.(message));
  let lastId = 0;
  function reply(id: number): Promise<AnswerMessage> {
    return Promise.race([
      new Promise<AnswerMessage>((resolve) => {
        waiting.set(id, resolve);
      }),
      ended,
    ]).finally(() => waiting.delete(id));
  }

  await reply(0);
  return {
    ...actor(child),
    name,
    call: async (callName, ask) => {
      lastId += 1;
      const answered = reply(lastId);
      child.send({ id: lastId, name: callName, ask } satisfies CallMessage);
      const { answer, problem } = await answered;
      if (problem !== undefined) {
        throw new Error(`the service "${name}" says: ${problem}`);
      }
      return answer as ServiceCalls[typeof callName]["answer"];
    },
  };
}

function endOf(child: ChildProcess, title: string): Promise<never> {
  const ended = new Promise<never>((_resolve, reject) => {
    child.once("exit", (code, signal) => {
      reject(new Error(`the ${title} ended with ${signal ?? `exit code ${String(code)}`}`));
    });
  });
  // A waiter gets the error; without one it is none.
  ended.catch(() => undefined);
  return ended;
}

function actor(child: ChildProcess): Actor {
  return {
    pid: child.pid ?? 0,
    kill: () => {
      child.kill("SIGKILL");
    },
  };
}
