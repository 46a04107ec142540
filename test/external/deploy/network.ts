// Machines for a test. Each is a shell with its own network, mounts and processes. It needs root.

import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { REDIS_PROGRAM } from "../../kit/redis/program.ts";
import { fromDebian } from "../../kit/reverse-proxies/programs.ts";
import { createProject, type Shell, startShell } from "../../store/redis/guide-shell.ts";

const UNSHARE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];

/**
 * Stands in for `systemctl enable --now` and `restart`. It runs a unit's command in its directory,
 * without root and with only its writable paths. The authority may read any file, because Node and
 * the clone can be in a private directory. Without the secure bit, `access()` would ignore that
 * capability, and the loader of the proto files would not find them.
 */
const SYSTEMCTL = String.raw`
declare -A unit_pids
value() { sed -n "s/^$1=//p" "/etc/systemd/system/$unit.service"; }
systemctl() {
  for unit in "$@"; do
    [[ $unit == coatcheck-* ]] || continue
    if [ "$1" = restart ]; then kill "@{unit_pids[$unit]}" && wait "@{unit_pids[$unit]}"; fi
    caps=$([ "$unit" != coatcheck-authority ] || echo --{inh,ambient}-caps=+dac_read_search --securebits=+no_setuid_fixup)
    unshare --mount bash -ec "
      for path in $(value ReadWritePaths); do mount --bind \$path \$path; done
      mount --rbind $(value WorkingDirectory){,} && mount -o remount,bind,ro $(value WorkingDirectory)
      cd $(value WorkingDirectory)
      exec setpriv --reuid=65534 --regid=65534 --clear-groups $caps $(value ExecStart)" >>"$LOGS-$unit.log" 2>&1 &
    unit_pids[$unit]=$!
  done
}
id() { :; }`.replaceAll("@{", "${");

export class Network {
  readonly folder = createProject();
  /** The setup's path, under which each machine has its own files. */
  readonly setup = join(this.folder, "setup");
  /** The operator's machine, which also has the switch. */
  readonly operator = startShell(this.folder, UNSHARE);
  readonly #ip = fromDebian("ip", "iproute2");
  #count = 0;

  async start(address: string): Promise<void> {
    chmodSync(this.folder, 0o755);
    mkdirSync(this.setup);
    await this.operator(`${this.#ip} link add eth0 type bridge`);
    await this.#configure(this.operator, "operator", address);
  }

  /** Adds a machine with an empty disk. */
  async addHost(name: string, address: string): Promise<Shell> {
    const host = startShell(this.folder, UNSHARE);
    const port = `port${(this.#count += 1)}`;
    mkdirSync(this.diskOf(name));
    await host(`mount --bind ${this.diskOf(name)} ${this.setup}`);
    await host(`mount -t tmpfs units /etc/systemd/system\n${SYSTEMCTL}`);
    const ends = `${port} netns ${this.operator.pid} type veth peer name eth0 netns ${host.pid}`;
    execFileSync(this.#ip, ["link", "add", ...ends.split(" ")]);
    await this.operator(`${this.#ip} link set ${port} master eth0 up`);
    await this.#configure(host, name, address);
    return host;
  }

  /** Ends a machine as a power failure does, so that its connections are not even reset. */
  async powerOff(host: Shell): Promise<void> {
    await host(`${this.#ip} link set eth0 down`);
    host.kill();
  }

  diskOf(name: string): string {
    return join(this.folder, `disk-${name}`);
  }

  writeHostsFile(name: string, lines: readonly string[]): void {
    const text = ["127.0.0.1 localhost", ...lines, ""].join("\n");
    writeFileSync(join(this.folder, `hosts-${name}`), text);
  }

  async #configure(machine: Shell, name: string, address: string): Promise<void> {
    const suffix = address.includes(":") ? "/64 nodad" : "/24";
    await machine(
      [
        `PATH=$PWD/node_modules/.bin:${dirname(REDIS_PROGRAM)}:$PATH LOGS=$PWD/${name}`,
        `touch hosts-${name} && mount --bind hosts-${name} /etc/hosts`,
        `${this.#ip} address add ${address}${suffix} dev eth0`,
        `${this.#ip} link set lo up && ${this.#ip} link set eth0 up`,
      ].join("\n"),
    );
  }
}
