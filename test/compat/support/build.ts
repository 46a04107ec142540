import { join } from "node:path";

import type * as Sdk from "@coatcheck/client";
import type * as Proto from "@coatcheck/proto";
import { inject } from "vitest";

import type { AuthorityProcess, Deployment } from "../../kit/deployment/deployment.ts";
import { LONG_TIMING } from "../../kit/deployment/timing.ts";
import { ROOT, startProcess, type Child } from "../../kit/process/child.ts";
import { isSince, RELEASES } from "./releases.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** The `limits` with which an instance sheds no load because the machine is busy. */
export const PATIENT = { store_wait_max: "10s", event_loop_delay_max: "0s" };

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

  /** The `subject` of a Passport application. Releases up to 0.5.0 have it only as their default. */
  get passportSubject(): { readonly subject: "passport" } {
    const isDefault = RELEASES.some(({ name }) => name === this.name && isSince("cdd485ce", name));
    return { subject: isDefault ? (undefined as never) : "passport" };
  }

  /** Typed as the current package; a release has only a part of it. */
  async loadProto(): Promise<typeof Proto> {
    return (await import(join(this.root, "proto/dist/index.js"))) as typeof Proto;
  }

  /** Connects this build's SDK for the tenant `acme`, and waits until it is ready. */
  async connect(
    owner: Deployment,
    { address }: { readonly address: string },
    options: Partial<Sdk.SessionClientOptions> = {},
  ): Promise<Sdk.SessionClient> {
    const client = (await this.loadSdk()).createSessionClient({
      target: address,
      credentials: "plaintext",
      tenantId: "acme",
      clientName: "shop",
      ...LONG_TIMING.client,
      ...options,
    });
    await owner.use(client).ready({ signal: AbortSignal.timeout(60_000) });
    return client;
  }

  start(args: readonly string[], env: Environment = {}, input?: string): Child {
    const bundled = join(this.root, "bundled/coatcheck.js");
    return startProcess(process.execPath, [bundled, ...args], { env, input });
  }

  /** Starts `coatcheck serve`, on the memory store unless `env` names a Redis. */
  async serve(owner: Deployment, env: Environment = {}): Promise<AuthorityProcess> {
    const isFirst = this.name === "12c9e9ef";
    return await owner.startAuthorityProcess({
      spawn: (options) => this.start(["serve"], options.env),
      env: {
        ...(isFirst && { COATCHECK_CONFIG: `${ROOT}test/compat/support/relaxed-limits.yaml` }),
        ...env,
      },
    });
  }

  /** Starts `coatcheck serve` in the deployment's namespace, without `COATCHECK_DANGEROUS_REDIS`. */
  async serveRedis(owner: Deployment, url: string, env?: Environment): Promise<AuthorityProcess> {
    return await this.serve(owner, {
      COATCHECK_REDIS_URL: url,
      COATCHECK_NAMESPACE: owner.namespace,
      ...env,
    });
  }
}

export const CURRENT = new Build("current");

/** Waits for a process and returns its standard output. Throws unless it exits with 0. */
export async function outputOf(child: Child): Promise<string> {
  const { code, signal } = await child.exited;
  if (code === 0) return child.stdout;
  throw new Error(`The process ended with ${code ?? signal ?? ""}\n${child.stdout}${child.stderr}`);
}
