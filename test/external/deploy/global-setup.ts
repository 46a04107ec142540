import {
  CONTROLLER_VERSIONS,
  etcd,
  helm,
  kubeApiserver,
  kubeControllerManager,
  nodePrefix,
} from "./programs.js";

/** Installs before the tests begin, so that no two do it at once and none runs out of time. */
export function setup(): void {
  for (const find of [helm, etcd, kubeApiserver, nodePrefix]) find();
  for (const version of CONTROLLER_VERSIONS) kubeControllerManager(version);
}
