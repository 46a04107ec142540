import { join } from "node:path";

import type * as Sdk from "@coatcheck/client";
import type * as Proto from "@coatcheck/proto";
import { inject } from "vitest";

import type { AuthorityProcess } from "../../kit/deployment/authority-process.js";
import { ROOT, startProcess, type Child } from "../../kit/process/child.js";
import { freePort } from "../../kit/process/free-port.js";

type Environment = Readonly<Record<string, string | undefined>>;

/** The compiled packages of a release, or of the working tree. */
export class Build {
  readonly name: string;
  readonly root: string;

  constructor(name: string) {
    this.name = name;
    this.root = join(inject("buildsFolder"), name);
  }

  /** The script behind the `coatcheck` command. */
  get cli(): string {
    return join(this.root, "server/dist/cli/coatcheck.js");
  }

  /** Typed as the current package; a release has only a part of it. */
  async loadSdk(): Promise<typeof Sdk> {
    return (await import(join(this.root, "client/dist/index.js"))) as typeof Sdk;
  }

  /** Loads `@coatcheck/client/<name>`. The caller supplies the type of the current module. */
  async loadAdapter<Module>(name: string): Promise<Module> {
    return (await import(join(this.root, `client/dist/adapters/${name}.js`))) as Module;
  }

  /** Typed as the current package; a release has only a part of it. */
  async loadProto(): Promise<typeof Proto> {
    return (await import(join(this.root, "proto/dist/index.js"))) as typeof Proto;
  }

  /** Starts `coatcheck`. */
  start(args: readonly string[], env: Environment = {}, input?: string): Child {
    return startProcess(process.execPath, [this.cli, ...args], { env, input });
  }

  /** Starts `coatcheck serve`, on the memory store unless `env` names a Redis. */
  async serve(env: Environment = {}): Promise<AuthorityProcess> {
    const port = await freePort();
    const address = `127.0.0.1:${port}`;
    const patient = this.name === "12c9e9ef" ? "test/compat/support" : "test/kit/deployment";
    const child = this.start(["serve"], {
      COATCHECK_LISTEN: address,
      COATCHECK_CONFIG: `${ROOT}${patient}/patient.yaml`,
      ...env,
    });
    await child.waitForLine(/listens on/);
    return { child, port, address };
  }
}

export const CURRENT = new Build("current");

/** Waits for a process and returns its standard output. Throws unless it exits with 0. */
export async function outputOf(child: Child): Promise<string> {
  const { code, signal } = await child.exited;
  if (code === 0) return child.stdout;
  throw new Error(`The process ended with ${code ?? signal ?? ""}\n${child.stdout}${child.stderr}`);
}
