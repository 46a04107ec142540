import { fromCondaForge, fromDebian } from "../../kit/reverse-proxies/programs.ts";

/* Finds the real programs, or installs them once. Each function returns the path of one. */

export function helm(): string {
  return `${fromCondaForge("kubernetes-helm", "4.2.0", "--no-deps")}/bin/helm`;
}

export function etcd(): string {
  return `${fromCondaForge("etcd", "3.4.16", "--no-deps")}/bin/etcd`;
}

export function kubeApiserver(): string {
  return `${fromCondaForge("kubernetes-server", "1.34.3", "--no-deps")}/bin/kube-apiserver`;
}

/** The last minor version that ignores `minReadySeconds` in a Parallel StatefulSet, and the next. */
export const CONTROLLER_VERSIONS = ["1.33.4", "1.34.3"];

export function kubeControllerManager(version: string): string {
  return `${fromCondaForge("kubernetes-server", version, "--no-deps")}/bin/kube-controller-manager`;
}

/** The prefix of a Node installation with the major version of the image's default base. */
export function nodePrefix(): string {
  return fromCondaForge("nodejs", "24.16.0");
}

export function buildah(): string {
  return fromDebian("buildah", "buildah");
}

export function systemdAnalyze(): string {
  return fromDebian("systemd-analyze", "systemd");
}
