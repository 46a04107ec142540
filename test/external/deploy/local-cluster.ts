import { randomInt } from "node:crypto";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";

import { type Child, startChild } from "../../kit/process/child.ts";
import { TestCa } from "../../kit/tls/certificates.ts";
import { type Container, find, type PodSpec, type Resource, type Volume } from "./chart.ts";

type Files = Readonly<Record<string, string | Buffer>>;

export interface LocalPod {
  readonly process: Child;
  readonly ip: string;
  /** Returns the status code of a probe. */
  probe(kind: `${"startup" | "liveness" | "readiness"}Probe`): Promise<number>;
}

/**
 * Runs the chart's pods as local processes, doing the work of the kubelet, cert-manager and the
 * cluster's DNS. Only mount paths and the wildcard address are replaced. Each pod has its own
 * loopback address, on which the chart's ports are free.
 */
export class LocalCluster {
  readonly ca = new TestCa();
  readonly secrets = new Map<string, Files>();
  readonly #network = `127.${randomInt(1, 255)}.${randomInt(255)}`;
  readonly authorityIps = [`${this.#network}.1`, `${this.#network}.2`];
  readonly #children: Child[] = [];
  readonly #volumes = new Map<string, Volume>();
  #resources: readonly Resource[] = [];

  /** Reissues all certificates, and updates the volumes of running pods. */
  apply(resources: readonly Resource[]): void {
    this.#resources = resources;
    for (const { spec } of resources.filter(({ kind }) => kind === "Certificate")) {
      // The test process has no cluster DNS, so it connects to the authority by address.
      const ips = this.authorityIps.map((ip) => `IP:${ip}`);
      const names = [...spec.dnsNames.map((name) => `DNS:${name}`), ...ips].join();
      const { cert, key } = this.ca.issue({ names });
      this.secrets.set(spec.secretName, {
        "tls.crt": cert,
        "tls.key": key,
        "ca.crt": this.ca.cert,
      });
    }
    for (const [folder, volume] of this.#volumes) project(folder, this.#filesOf(volume));
  }

  async startAuthority(ordinal: number): Promise<LocalPod> {
    const { spec } = find(this.#resources, "StatefulSet", "coatcheck").spec.template;
    const persistentVolumeClaim = { claimName: `journal-coatcheck-${ordinal}` };
    const volumes = [...spec.volumes, { name: "journal", persistentVolumeClaim }];
    const [container] = spec.containers;
    const env = (container.env ?? []).map((variable) =>
      variable.valueFrom?.fieldRef?.fieldPath === "metadata.name"
        ? { name: variable.name, value: `coatcheck-${ordinal}` }
        : variable,
    );
    const containers = [{ ...container, env }] as const;
    return await this.#start({ ...spec, containers, volumes }, `${this.#network}.${ordinal + 1}`);
  }

  async startEdge(): Promise<LocalPod> {
    const { spec } = find(this.#resources, "Deployment", "coatcheck-edge").spec.template;
    return await this.#start(spec, `${this.#network}.100`);
  }

  /** Runs `coatcheck` with the variables and volumes of a pod. */
  exec({ containers: [container], volumes }: PodSpec, args: readonly string[], ip = ""): Child {
    const root = mkdtempSync(join(this.ca.folder, "pod-"));
    const mounts = container.volumeMounts.map(({ name, mountPath }) => {
      const volume = volumes.find((candidate) => candidate.name === name);
      if (volume === undefined) throw new Error(`The pod has no volume named ${name}`);
      return [mountPath, this.#mount(volume, root)] as const;
    });
    function localize(text: string): string {
      return mounts.reduce((all, mount) => all.replace(...mount), text.replace("0.0.0.0", ip));
    }
    const env = (container.env ?? []).map(
      ({ name, value = "" }) => [name, localize(value)] as const,
    );
    const child = startChild("server/src/cli/coatcheck.ts", {
      args: args.map(localize),
      env: { ...Object.fromEntries(env), HEADLESS_IPS: this.authorityIps.join() },
      nodeArgs: [`--import=${import.meta.dirname}/cluster-dns.mjs`],
    });
    this.#children.push(child);
    return child;
  }

  /** The directory of a persistent volume claim. */
  claim(name: string): string {
    return join(this.ca.folder, name);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#children.map((child) => child.kill()));
    this.ca.remove();
  }

  async #start(spec: PodSpec, ip: string): Promise<LocalPod> {
    const [container] = spec.containers;
    const [program, ...args] = [...container.command, ...(container.args ?? [])];
    if (program !== "coatcheck") throw new Error(`The image has no command ${String(program)}`);
    const process = this.exec(spec, args, ip);
    await process.waitForLine(/listens/);
    return { process, ip, probe: (kind) => probe(container, container[kind], ip) };
  }

  #mount(volume: Volume, root: string): string {
    const claim = volume.persistentVolumeClaim?.claimName;
    const folder = claim === undefined ? join(root, volume.name) : this.claim(claim);
    mkdirSync(folder, { recursive: true });
    if (volume.projected !== undefined) {
      this.#volumes.set(folder, volume);
      project(folder, this.#filesOf(volume));
    }
    return folder;
  }

  #filesOf({ projected }: Volume): Files {
    const entries = (projected?.sources ?? []).flatMap(({ configMap, secret }) => {
      if (configMap) return Object.entries(find(this.#resources, "ConfigMap", configMap.name).data);
      return (secret?.items ?? []).map(({ key, path }): [string, string | Buffer] => {
        const content = this.secrets.get(secret?.name ?? "")?.[key];
        if (content === undefined) throw new Error(`No Secret ${secret?.name} has the key ${key}`);
        return [path, content];
      });
    });
    return Object.fromEntries(entries);
  }
}

async function probe(
  { ports }: Container,
  { httpGet }: Container["livenessProbe"],
  ip: string,
): Promise<number> {
  const port = ports.find(({ name }) => name === httpGet.port)?.containerPort;
  const response = await fetch(`http://${ip}:${String(port)}${httpGet.path}`);
  await response.arrayBuffer();
  return response.status;
}

/** Updates a volume as the kubelet does: each file is a link through `..data`, which is replaced. */
function project(folder: string, files: Files): void {
  const old = readdirSync(folder).filter((name) => name.startsWith("..version"));
  const version = mkdtempSync(join(folder, "..version"));
  for (const [name, content] of Object.entries(files)) {
    writeFileSync(join(version, name), content, { mode: 0o440 });
    if (old.length === 0) symlinkSync(`..data/${name}`, join(folder, name));
  }
  symlinkSync(basename(version), join(folder, "..next"));
  renameSync(join(folder, "..next"), join(folder, "..data"));
  for (const name of old) rmSync(join(folder, name), { recursive: true });
}
