import { parse, parseAllDocuments, stringify } from "yaml";

import { docsCodeBlock } from "../../kit/docs/code-blocks.ts";
import { startProcess } from "../../kit/process/child.ts";
import { outputOf } from "./output.ts";
import { helm } from "./programs.ts";

export const CHART = "deploy/helm/coatcheck";

/** The overrides for a new release that relies on voters. */
export const VOTING = {
  "authority.replicas": 3,
  "authority.voters.enabled": true,
  "authority.voters.requireVotes": true,
};

export interface Container {
  readonly command: readonly string[];
  readonly args?: readonly string[];
  readonly env?: readonly Variable[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly volumeMounts: readonly {
    readonly name: string;
    readonly mountPath: string;
    readonly subPath?: string;
  }[];
  readonly startupProbe: Probe;
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
  readonly lifecycle: { readonly preStop: { readonly sleep: { readonly seconds: number } } };
}

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: { readonly fieldRef?: { readonly fieldPath: string } };
}

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
  readonly initialDelaySeconds?: number;
}

export interface Volume {
  readonly name: string;
  readonly secret?: { readonly secretName: string };
  readonly persistentVolumeClaim?: { readonly claimName: string };
  readonly projected?: {
    readonly sources: readonly {
      readonly configMap?: { readonly name: string };
      readonly secret?: {
        readonly name: string;
        readonly items: readonly { readonly key: string; readonly path: string }[];
      };
    }[];
  };
}

export interface PodSpec {
  readonly containers: readonly [Container];
  readonly volumes: readonly Volume[];
  readonly enableServiceLinks: boolean;
  readonly terminationGracePeriodSeconds: number;
}

/** The fields that the tests read. Each kind of resource has only some of them. */
export interface Resource {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly data: Readonly<Record<string, string>>;
  readonly spec: PodSpec & {
    readonly template: { readonly metadata: object; readonly spec: PodSpec };
    readonly replicas: number;
    readonly secretName: string;
    readonly dnsNames: readonly string[];
    readonly endpoints: readonly { readonly scheme?: string }[];
    readonly ingress?: readonly object[];
  };
}

/** The values that the manual shows, with the edge. */
export function manualValues(): object {
  const titles = ["# values.yaml\n", "# values.yaml, continued"];
  return parse(titles.map((title) => docsCodeBlock("kubernetes.md", title)).join("")) as object;
}

/** Runs Helm with these values, or this YAML text. Without a `kubeconfig`, it knows no cluster. */
export async function runHelm(
  args: readonly string[],
  values: object | string,
  kubeconfig = "/dev/null",
): Promise<string> {
  const all = [...args, "--values=-", "--namespace=auth", `--kubeconfig=${kubeconfig}`];
  const input = typeof values === "string" ? values : stringify(values);
  return await outputOf(startProcess(helm(), all, { input }));
}

/** Renders the manual's values, changed by `overrides`, whose keys are paths such as `edge.replicas`. */
export async function render(overrides: object = {}): Promise<Resource[]> {
  const args = ["template", "coatcheck", CHART, ...setFlags(overrides)];
  const documents = parseAllDocuments(await runHelm(args, manualValues()));
  return documents.map((document) => document.toJS() as Resource);
}

export function setFlags(overrides: object): string[] {
  return Object.entries(overrides).map(
    ([path, value]) => `--set-json=${path}=${JSON.stringify(value)}`,
  );
}

export function find(resources: readonly Resource[], kind: string, name: string): Resource {
  const found = resources.find((item) => item.kind === kind && item.metadata.name === name);
  if (found === undefined) throw new Error(`The chart has no ${kind} named ${name}`);
  return found;
}
