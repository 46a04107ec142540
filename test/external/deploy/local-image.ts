import { execFileSync } from "node:child_process";
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { type Child, ROOT, startProcess } from "../../kit/process/child.ts";
import { outputOf } from "./output.ts";
import { buildah, nodePrefix } from "./programs.ts";

/** The programs of this machine that the Dockerfile needs in its base, besides Node. */
const PROGRAMS = ["/bin/sh", "/usr/bin/env", "/usr/bin/install", "/usr/bin/chmod"];

/** npm may have to download packages that its cache lacks. */
const NETWORK_FILES = ["/etc/ssl/certs/ca-certificates.crt", "/etc/nsswitch.conf"];

/** The part of an image's metadata that the tests read. */
export interface ImageConfig {
  readonly User: string;
  readonly WorkingDir: string;
  readonly Cmd: readonly string[];
  readonly ExposedPorts: object;
  readonly Healthcheck: { readonly Test: readonly string[] };
}

/**
 * Builds server/Dockerfile with buildah, on a base that is made from local files so that nothing
 * is pulled. It needs root. Containers share the network of this machine.
 */
export class LocalImage {
  readonly folder = mkdtempSync(join(tmpdir(), "coatcheck-image-"));
  /** The root directory of the container in which `run` starts commands. */
  root = "";

  async build(): Promise<ImageConfig> {
    // A container's user must be able to reach its root directory.
    chmodSync(this.folder, 0o755);
    await this.#buildBase();
    const context = this.#copyContext();
    const cache = execFileSync("npm", ["config", "get", "cache"], { encoding: "utf8" }).trim();
    const files = execFileSync("sh", ["-c", "ulimit -Hn"], { encoding: "utf8" }).trim();
    await this.#call(
      ...["build", `--file=${context}/server/Dockerfile`, "--format=docker", "--tag=coatcheck"],
      ...["--build-arg=BASE_IMAGE=localhost/base", "--pull-never", `--volume=${cache}:/npm`],
      // npm opens more files at once than buildah allows by default.
      ...[`--ulimit=nofile=${files}:${files}`, context],
    );
    await this.#call("from", "--name=container", "--pull-never", "localhost/coatcheck");
    this.root = await this.#call("mount", "container");
    const metadata = await this.#call("inspect", "--type=image", "localhost/coatcheck");
    return (JSON.parse(metadata) as { Docker: { config: ImageConfig } }).Docker.config;
  }

  /** Starts a command as the image's user and in its working directory. */
  run(command: readonly string[], flags: readonly string[] = []): Child {
    return this.#start(["run", ...flags, "container", "--", ...command]);
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true });
  }

  /** Copies the working tree with the modes that a clone has under umask 077. */
  #copyContext(): string {
    const context = join(this.folder, "context");
    const list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
    const paths = execFileSync("git", list, { cwd: ROOT, encoding: "utf8" }).split("\0");
    for (const path of paths.filter((each) => each !== "" && existsSync(ROOT + each))) {
      cpSync(ROOT + path, join(context, path));
    }
    execFileSync("chmod", ["-R", "go=", context]);
    return context;
  }

  async #buildBase(): Promise<void> {
    await this.#call("from", "--name=base", "scratch");
    const root = await this.#call("mount", "base");
    const node = nodePrefix();
    const linked = execFileSync("ldd", [...PROGRAMS, `${node}/bin/node`], { encoding: "utf8" });
    const libraries = (linked.match(/\/\S+(?= \(0x)/g) ?? []).filter(
      (path) => !path.startsWith(node),
    );
    for (const path of [...PROGRAMS, ...libraries, ...NETWORK_FILES.filter(existsSync)]) {
      mkdirSync(dirname(root + path), { recursive: true });
      copyFileSync(path, root + path);
    }
    mkdirSync(`${root}/usr/local`);
    execFileSync("install", ["-d", "-m", "1777", `${root}/tmp`]);
    execFileSync("cp", ["-a", `${node}/bin`, `${node}/lib`, `${root}/usr/local`]);
    execFileSync("chmod", ["-R", "a+rX", root]);
    const variables = [
      "PATH=/usr/local/bin:/usr/bin:/bin",
      "LD_LIBRARY_PATH=/usr/local/lib",
      `NODE_EXTRA_CA_CERTS=${String(NETWORK_FILES[0])}`,
      "npm_config_cache=/npm",
      "npm_config_prefer_offline=true",
      "npm_config_update_notifier=false",
    ];
    await this.#call("config", ...variables.map((variable) => `--env=${variable}`), "base");
    await this.#call("commit", "--rm", "base", "base");
  }

  async #call(...args: readonly string[]): Promise<string> {
    return (await outputOf(this.#start(args))).trim();
  }

  #start(args: readonly string[]): Child {
    const storage = [`--root=${this.folder}/store`, `--runroot=${this.folder}/run`];
    return startProcess(buildah(), [...storage, "--storage-driver=vfs", ...args], {
      env: { BUILDAH_ISOLATION: "chroot" },
    });
  }
}
