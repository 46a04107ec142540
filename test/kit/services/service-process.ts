import { fork, type ChildProcess } from "node:child_process";

import type { CallMessage, CallName, ReplyMessage, ServiceCalls } from "./messages.ts";

/** A child process with an IPC channel. */
export interface ForkedProcess {
  readonly pid: number;
  /** Rejects when the process exits, and never resolves. */
  readonly ended: Promise<never>;
  readonly child: ChildProcess;
  /** Sends SIGKILL. Idempotent. */
  kill(): void;
}

/** A process that runs the SDK and takes calls from its parent. */
export interface ServiceProcess extends ForkedProcess {
  readonly name: string;
  call<Name extends CallName>(
    name: Name,
    request: ServiceCalls[Name]["request"],
  ): Promise<ServiceCalls[Name]["result"]>;
}

/** The authority's address for unary calls, and for the revocation stream. */
interface ServiceTargets {
  readonly target: string;
  readonly watchTarget: string;
}

/** Runs a TypeScript entry from source. `title` names the process in the error of `ended`. */
export function forkEntry(
  title: string,
  entry: URL,
  { args = [], env }: { readonly args?: readonly string[]; readonly env?: NodeJS.ProcessEnv },
): ForkedProcess {
  const child = fork(entry, args, {
    env: { ...process.env, ...env },
    execArgv: ["--conditions=@coatcheck/source"],
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  const ended = new Promise<never>((_resolve, reject) => {
    child.once("exit", (code, signal) => {
      reject(new Error(`the ${title} ended with ${signal ?? `exit code ${String(code)}`}`));
    });
  });
  // An exit is an error only for code that awaits `ended`.
  ended.catch(() => undefined);
  return { pid: child.pid ?? 0, ended, child, kill: () => void child.kill("SIGKILL") };
}

/** Starts a service and resolves once its SDK is ready. */
export async function startServiceProcess(
  name: string,
  targets: ServiceTargets,
): Promise<ServiceProcess> {
  const forked = forkEntry(`service "${name}"`, new URL("service-main.ts", import.meta.url), {
    args: [name, targets.target, targets.watchTarget],
  });
  const { child, ended } = forked;
  const waiting = new Map<number, (message: ReplyMessage) => void>();
  child.on("message", (message: ReplyMessage) => waiting.get(message.id)?.(message));
  let lastId = 0;
  function reply(id: number): Promise<ReplyMessage> {
    return Promise.race([
      new Promise<ReplyMessage>((resolve) => {
        waiting.set(id, resolve);
      }),
      ended,
    ]).finally(() => waiting.delete(id));
  }

  await reply(0);
  return {
    ...forked,
    name,
    call: async (callName, request) => {
      lastId += 1;
      const pendingReply = reply(lastId);
      child.send({ id: lastId, name: callName, request } satisfies CallMessage);
      const { result, error } = await pendingReply;
      if (error !== undefined) {
        throw new Error(`the service "${name}" failed: ${error}`);
      }
      return result as ServiceCalls[typeof callName]["result"];
    },
  };
}
