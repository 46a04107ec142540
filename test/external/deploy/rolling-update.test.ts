// A real StatefulSet controller updates the chart's pods. No kubelet runs, so the test reports a pod
// as ready at the earliest time that its readiness probe allows.

import { execFileSync } from "node:child_process";

import { expect, it, onTestFinished } from "vitest";

import { ROOT, startProcess } from "../../kit/process/child.ts";
import { createTemporaryFolder } from "../../kit/process/compile.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ApiServer } from "./api-server.ts";
import { CHART, manualValues, type PodSpec, runHelm, setFlags } from "./chart.ts";
import { CONTROLLER_VERSIONS, kubeControllerManager } from "./programs.ts";

const PODS = "/api/v1/namespaces/auth/pods";
const RELEASE = "16052325";
const WAIT_SECONDS = 4;

interface Pod {
  readonly metadata: { readonly name: string; readonly uid: string };
  readonly spec: PodSpec;
  readonly status: { readonly phase: string };
}

it.each(CONTROLLER_VERSIONS)(
  `upgrades from the chart of ${RELEASE}, and waits between the pods, on Kubernetes %s`,
  { timeout: 300_000 },
  async (version) => {
    const server = await startCluster(version);
    const startedAtMs = new Map<string, number>();
    await upgrade(server, releasedChart(), "old");
    await runPodsUntil(server, startedAtMs, 2);

    // The pods start only after the upgrade, so the measured wait does not include Helm's time.
    await upgrade(server, CHART, "new");
    await runPodsUntil(server, startedAtMs, 4);

    const [, , first = 0, second = 0] = startedAtMs.values();
    expect(second - first).toBeGreaterThanOrEqual(WAIT_SECONDS * 1000);
  },
);

async function startCluster(version: string): Promise<ApiServer> {
  const server = new ApiServer();
  onTestFinished(() => server.stop());
  await server.start();
  await server.call("/api/v1/namespaces", { metadata: { name: "auth" } });
  const controller = startProcess(kubeControllerManager(version), [
    ...[`--kubeconfig=${server.kubeconfig}`, "--controllers=statefulset"],
    ...["--leader-elect=false", "--secure-port=0"],
  ]);
  onTestFinished(async () => {
    await controller.kill();
  });
  return server;
}

function releasedChart(): string {
  const folder = createTemporaryFolder("chart");
  const input = execFileSync("git", ["archive", RELEASE, CHART], { cwd: ROOT });
  execFileSync("tar", ["-xC", folder], { input });
  return `${folder}/${CHART}`;
}

async function upgrade(server: ApiServer, chart: string, tag: string): Promise<void> {
  const flags = setFlags({
    "image.tag": tag,
    "authority.minReadySeconds": WAIT_SECONDS,
    "authority.tls.secretName": "server",
    "edge.enabled": false,
  });
  const args = ["upgrade", "--install", "coatcheck", chart, ...flags];
  await runHelm(args, manualValues(), server.kubeconfig);
}

/** Acts as the kubelet until `count` pods have started and the current ones are ready. */
async function runPodsUntil(
  server: ApiServer,
  startedAtMs: Map<string, number>,
  count: number,
): Promise<void> {
  await eventually(
    async () => {
      const { items } = JSON.parse((await server.call(PODS)).body) as { items: Pod[] };
      const pending = items.filter(({ status }) => status.phase === "Pending");
      for (const pod of pending) {
        const sinceMs = startedAtMs.get(pod.metadata.uid) ?? performance.now();
        startedAtMs.set(pod.metadata.uid, sinceMs);
        const { initialDelaySeconds = 0 } = pod.spec.containers[0].readinessProbe;
        if (performance.now() - sinceMs >= initialDelaySeconds * 1000) await markReady(server, pod);
      }
      return startedAtMs.size === count && pending.length === 0;
    },
    { intervalMs: 100 },
  );
}

async function markReady(server: ApiServer, pod: Pod): Promise<void> {
  const ready = { type: "Ready", status: "True", lastTransitionTime: new Date().toISOString() };
  const status = { phase: "Running", conditions: [ready] };
  await server.call(`${PODS}/${pod.metadata.name}/status`, { ...pod, status }, "PUT");
}
