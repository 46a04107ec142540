import assert from "node:assert/strict";
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { createSessionClient } from "@coatcheck/client";
import { expect } from "vitest";

import { PRODUCTION_TIMING } from "../kit/deployment/timing.ts";
import type { CodeBlock } from "../kit/docs/code-blocks.ts";
import type { GuideProject } from "../kit/docs/guide-project.ts";
import type { Child } from "../kit/process/child.ts";
import { freePort } from "../kit/process/free-port.ts";
import { eventually } from "../kit/time/eventually.ts";
import { readWithinBound } from "../kit/time/within-bound.ts";
import { startShell } from "../store/redis/guide-shell.ts";

/** The pages of the guide that use the development authority, in their order. */
export const PAGES = [
  ...["install", "how-it-works", "express", "express-session", "logout", "attributes"],
  ...["long-connections", "services", "outages", "tests"],
];
const BOUND_MS = PRODUCTION_TIMING.authority.maxStalenessMs;
/** How a service, a validation, an SDK error and the command line report unavailability. */
const UNAVAILABLE = / 503$|"code":"unavailable"|^unavailable$|retryable: true|^exit code 3$/m;

/** Follows the code blocks of the guide as a user does, and checks their output. */
export class Reader {
  readonly #project: GuideProject;
  readonly #setup: string | undefined;
  #authority: Child | undefined;
  /** An open stream of events, and the output that the page has shown for it so far. */
  #stream: { readonly curl: Child; readonly shown: string } | undefined;
  /** The time until which a service may not know of the latest change. */
  #staleUntilMs = 0;

  /** `setup` is the directory that `init` wrote, unless the authority is the development one. */
  constructor(project: GuideProject, setup?: string) {
    this.#project = project;
    this.#setup = setup;
  }

  async follow(blocks: readonly CodeBlock[]): Promise<void> {
    for (const [index, block] of blocks.entries()) {
      const next = blocks[index + 1];
      try {
        if (block.language === "yaml" || block.marker === "in the setup") {
          await this.#changeSetup(block);
        } else if (block.language === "sh") {
          await this.#type(block, next?.language === "text" ? next.code : undefined);
        } else if (block.language === "text") {
          if (blocks[index - 1]?.language !== "sh") await this.#expectEndOfStream(block.code);
        } else if (block.language !== "mermaid") {
          await this.#project.edit(block);
        }
      } catch (error) {
        throw new Error(`The example at ${block.location} failed`, { cause: error });
      }
    }
  }

  /** Adds an entry to `callers`, which ends the file, or runs a command that needs `issue`. */
  async #changeSetup({ language, code }: CodeBlock): Promise<void> {
    if (this.#setup === undefined) return;
    const folder = join(this.#project.folder, this.#setup);
    if (language === "yaml") {
      appendFileSync(join(folder, "coatcheck.yaml"), code.replace(/^callers:\n/, ""));
    } else {
      await startShell(folder)(code);
      await untilReloaded(folder);
    }
  }

  async #type({ code, marker }: CodeBlock, output: string | undefined): Promise<void> {
    if (marker === "freeze the authority") this.#authority?.pause();
    if (marker === "resume the authority") this.#authority?.resume();
    let command = code.trim();
    if (this.#setup !== undefined && command.includes("coatcheck sessions ")) {
      command += ` --env ${this.#setup}/operator.env`;
    }
    if (/^npm install /m.test(command)) return;

    if (command.endsWith("coatcheck serve")) {
      this.#authority = this.#project.start(command);
      await this.#authority.waitForLine(/ listens on /);
    } else if (this.#project.isService(command)) {
      await this.#project.startService(command);
    } else if (command.startsWith("curl -N ")) {
      await this.#openStream(command, output ?? "");
    } else if (command.includes("curl ")) {
      await this.#request(command.split("\n"), output?.trim().split("\n") ?? []);
    } else {
      const limits = marker === "run Vitest" ? " --testTimeout 60000 --hookTimeout 60000" : "";
      // A program may read its own change before it has arrived.
      const staleUntilMs = output === undefined ? 0 : performance.now() + BOUND_MS;
      await this.#expectOutput(command + limits, output, staleUntilMs);
      this.#staleUntilMs = performance.now() + BOUND_MS;
    }
  }

  /** Runs commands, of which each `curl` prints one of `responses`. */
  async #request(commands: readonly string[], responses: string[]): Promise<void> {
    for (const command of commands) {
      const expected = command.startsWith("curl ") ? `${responses.shift()}\n` : "";
      const isChange = / -[dX] /.test(command);
      await this.#expectOutput(command, expected, isChange ? 0 : this.#staleUntilMs);
      if (isChange) this.#staleUntilMs = performance.now() + BOUND_MS;
    }
    expect(responses).toEqual([]);
  }

  /** Runs a command that must succeed, and print `output` if the page shows any. */
  async #expectOutput(command: string, output: string | undefined, staleUntilMs: number) {
    const expected = output ?? "";
    const printed = await readWithinBound(
      async () => {
        const child = this.#project.start(command);
        const { code } = await child.exited;
        if (code !== 0) return `exit code ${String(code)}\n${child.stdout}${child.stderr}`;
        return output === undefined ? "" : child.stdout;
      },
      { expected, unavailable: UNAVAILABLE, staleUntilMs },
    );
    expect(printed, command).toBe(expected);
  }

  async #openStream(command: string, shown: string): Promise<void> {
    const printed = await readWithinBound(
      async () => {
        const curl = this.#project.start(command);
        this.#stream = { curl, shown };
        await eventually(() => curl.hasEnded || curl.stdout.includes("\n"));
        return curl.stdout.trim();
      },
      { expected: shown.trim(), unavailable: UNAVAILABLE, staleUntilMs: 0 },
    );
    expect(printed).toBe(shown.trim());
  }

  async #expectEndOfStream(rest: string): Promise<void> {
    const { curl, shown } = this.#stream ?? assert.fail("No command printed this output");
    const expected = `${shown}\n${rest}\n(closed)`;
    const options = { expected, unavailable: UNAVAILABLE, staleUntilMs: this.#staleUntilMs };
    async function read(): Promise<string> {
      // After a stall, this process must first read what has arrived.
      await Promise.race([curl.exited, sleep(100)]);
      return curl.stdout + (curl.hasEnded ? "(closed)" : "");
    }
    expect(await readWithinBound(read, options)).toBe(expected);
  }
}

/** Waits until every authority instance knows `billing`. A reader is slower than the reload. */
async function untilReloaded(setup: string): Promise<void> {
  const credentials = {
    rootCertificatesFile: join(setup, "certificates/ca.pem"),
    certificateChainFile: join(setup, "certificates/billing.pem"),
    privateKeyFile: join(setup, "secrets/billing.key"),
  };
  const targets = readFileSync(join(setup, "login.env"), "utf8").match(/127\.0\.0\.1:\d+/g) ?? [];
  for (const target of targets) {
    const sessions = createSessionClient({
      target,
      credentials,
      tenantId: "acme",
      clientName: "test",
    });
    try {
      await eventually(() => sessions.ready().then(() => true));
    } finally {
      await sessions.close();
    }
  }
}

export async function freePorts(...documented: readonly string[]): Promise<Map<string, number>> {
  const ports = new Map<string, number>();
  for (const port of documented) ports.set(port, await freePort());
  return ports;
}
