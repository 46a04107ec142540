import {
  CONTROLLER_VERSIONS,
  etcd,
  helm,
  kubeApiserver,
  kubeControllerManager,
  nodePrefix,
} from "./programs.ts";

/** Installs the programs up front, so that tests neither race to install them nor time out. */
export function setup(): void {
  for (const find of [helm, etcd, kubeApiserver, nodePrefix]) find();
  for (const version of CONTROLLER_VERSIONS) kubeControllerManager(version);
}
