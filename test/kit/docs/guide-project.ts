import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";

import { type Child, ROOT, startProcess } from "../process/child.ts";
import { compiledEntry, createTemporaryFolder } from "../process/compile.ts";
import { eventually } from "../time/eventually.ts";
import type { CodeBlock } from "./code-blocks.ts";

/** The first line of a program or a diff names its file, and for an addition also the position. */
const HEADER = /^ ?\/\/ ([\w.]+\.(?:mjs|proto))(?:: add before (.+))?\n/;

/**
 * The directory and the terminals of a user who follows the guide. It contains the compiled
 * Coatcheck packages, and finds all others in the repository.
 */
export class GuideProject {
  readonly folder = createTemporaryFolder("guide");
  readonly #ports: ReadonlyMap<string, number>;
  readonly #children: Child[] = [];
  /** The running services, by their file. */
  readonly #services = new Map<string, { readonly command: string; readonly child: Child }>();

  /** `build` is a compiled tree, and `ports` has a replacement for each port that the pages name. */
  constructor(build: string, ports: ReadonlyMap<string, number>) {
    this.#ports = ports;
    const modules = join(this.folder, "node_modules");
    mkdirSync(join(modules, ".bin"), { recursive: true });
    symlinkSync(join(build, "node_modules/@coatcheck"), join(modules, "@coatcheck"));
    symlinkSync(`${ROOT}node_modules/.bin/vitest`, join(modules, ".bin/vitest"));
    const cli = compiledEntry(build, "server/src/cli/coatcheck.ts");
    writeFileSync(join(modules, ".bin/coatcheck"), `#!/bin/sh\nexec node "${cli}" "$@"\n`, {
      mode: 0o755,
    });
    writeFileSync(join(this.folder, "package.json"), "{}");
  }

  /** Saves a file, an addition or a diff, and restarts the file's service if it is running. */
  async edit({ location, language, code }: CodeBlock): Promise<void> {
    const [header, file, position] = HEADER.exec(code) ?? [];
    assert(header !== undefined && file !== undefined, `${location} does not name its file`);
    const body = this.#withPorts(code.slice(header.length));
    let text = body;
    if (language === "diff") text = patch(this.#read(file), body);
    if (position !== undefined) text = replace(this.#read(file), position, body + position);
    writeFileSync(join(this.folder, file), text);

    const service = this.#services.get(file);
    if (service === undefined) return;
    await service.child.kill();
    await this.startService(service.command);
  }

  /** Starts a command in a terminal of its own. The shell is replaced, so signals reach it. */
  start(command: string): Child {
    const script = `cd "$0" && exec env ${this.#withPorts(command)}`;
    const address = this.#withPorts("127.0.0.1:7443");
    const child = startProcess("sh", ["-c", script, this.folder], {
      env: {
        COATCHECK_LISTEN: address,
        COATCHECK_TARGET: address,
        no_proxy: "*",
        npm_config_offline: "true",
        NO_COLOR: "1",
      },
    });
    this.#children.push(child);
    return child;
  }

  /** Runs a command that must succeed, and returns its output. */
  async run(command: string): Promise<string> {
    const child = this.start(command);
    const { code } = await child.exited;
    assert.equal(code, 0, `${command} failed\n${child.stdout}${child.stderr}`);
    return child.stdout;
  }

  /** Returns true if the command runs a program that listens on a port. */
  isService(command: string): boolean {
    return this.#serviceOf(command) !== undefined;
  }

  /** Starts a service, and waits until it accepts connections. */
  async startService(command: string): Promise<void> {
    const { file, port } = this.#serviceOf(command) ?? assert.fail(`${command} is no service`);
    const child = this.start(command);
    this.#services.set(file, { command, child });
    await eventually(async () => {
      if (child.hasEnded) return true;
      const socket = connect(port, "127.0.0.1");
      await once(socket, "connect");
      socket.destroy();
      return true;
    });
    assert(!child.hasEnded, child.stderr);
  }

  async close(): Promise<void> {
    await Promise.all(this.#children.map((child) => child.kill()));
  }

  #serviceOf(command: string): { readonly file: string; readonly port: number } | undefined {
    const file = /\bnode (\w+\.mjs)$/.exec(command)?.[1];
    if (file === undefined) return undefined;
    const port = /\.(?:listen\(|bindAsync\("127\.0\.0\.1:)(\d+)/.exec(this.#read(file))?.[1];
    return port === undefined ? undefined : { file, port: Number(port) };
  }

  #read(file: string): string {
    return readFileSync(join(this.folder, file), "utf8");
  }

  #withPorts(text: string): string {
    return text.replaceAll(/(?<=localhost:|127\.0\.0\.1:|\.listen\()\d{4}\b/g, (port) =>
      String(this.#ports.get(port) ?? assert.fail(`The port ${port} has no replacement`)),
    );
  }
}

/** Applies a diff whose hunks are separated by blank lines. One that only adds goes to the top. */
function patch(original: string, diff: string): string {
  let text = original;
  for (const hunk of diff.trim().split(/\n *\n/)) {
    const [before = "", after = ""] = ["-", "+"].map((sign) =>
      hunk
        .split("\n")
        .filter((line) => line.startsWith(sign))
        .map((line) => `${line.slice(1)}\n`)
        .join(""),
    );
    text = replace(text, before, after);
  }
  return text;
}

function replace(text: string, before: string, after: string): string {
  assert(text.includes(before), `The file does not contain ${before}`);
  return text.replace(before, () => after);
}
