// No controllers run, so the tests submit each pod template to admission as a controller would.

import { afterAll, beforeAll, expect, it } from "vitest";

import { ApiServer } from "./api-server.ts";
import { CHART, manualValues, type Resource, runHelm, setFlags, VOTING } from "./chart.ts";

const PODS = "/api/v1/namespaces/auth/pods";
const AUTHORITY = "/apis/apps/v1/namespaces/auth/statefulsets/coatcheck";
const EDGE = "/apis/apps/v1/namespaces/auth/deployments/coatcheck-edge";

const server = new ApiServer();
let notes: string;

beforeAll(async () => {
  await server.start();
  const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
  await server.call("/api/v1/namespaces", { metadata: { name: "auth", labels } });
  notes = await upgrade();
});

afterAll(() => server.stop());

it("prints the SDK's target and the edge's address", () => {
  expect(notes).toContain("STATUS: deployed");
  expect(notes).toContain("dns:///coatcheck-headless.auth.svc.cluster.local:7443");
  expect(notes).toContain("https://coatcheck-edge.auth.svc.cluster.local:7480");
});

it("prints a warning only if a name is not a string", async () => {
  expect(notes).not.toContain("WARNING");
  expect(await upgrade({ "edge.config.tenant": 7 })).toContain(
    "edge.config.tenant was read as 7: quote it",
  );
});

it.each([AUTHORITY, EDGE])("has a pod that the restricted level admits in %s", async (path) => {
  expect(await submit(await podOf(path))).toMatchObject({ status: 201 });
});

it("refuses the same pod if it is privileged", async () => {
  const pod = await podOf(EDGE);
  const containers = [{ ...pod.spec.containers[0], securityContext: { privileged: true } }];

  const { status, body } = await submit({ ...pod, spec: { ...pod.spec, containers } });

  expect(status).toBe(403);
  expect(body).toMatch(/violates PodSecurity \\"restricted:latest\\": privileged/);
});

it("stops the authority for a restore, and starts it again", async () => {
  const steps = await upgrade({ "restore.journals": 3 });

  expect(steps).toContain("restore --journal /var/lib/coatcheck/journal /copies/1 /copies/2");
  expect((await read(AUTHORITY)).spec.replicas).toBe(0);
  expect((await read(`${PODS}/coatcheck-restore-2`)).spec.volumes).toContainEqual({
    name: "journal",
    persistentVolumeClaim: { claimName: "journal-coatcheck-2" },
  });

  await upgrade();

  expect((await read(AUTHORITY)).spec.replicas).toBe(2);
  expect(await server.call(`${PODS}/coatcheck-restore-2`)).toMatchObject({ status: 404 });
});

it("requires votes only after an upgrade that starts the voters", async () => {
  await expect(upgrade(VOTING)).rejects.toThrow("the running pods do not vote yet");

  expect(await upgrade({ ...VOTING, "authority.voters.requireVotes": false })).toContain(
    "upgrade with authority.voters.requireVotes=true",
  );
  expect(await upgrade(VOTING)).not.toContain("requireVotes");

  const { status, body } = await submit(await podOf(AUTHORITY));
  expect(status).toBe(201);
  expect(body).toContain('"values":["coatcheck-0","coatcheck-1","coatcheck-2"]');
});

it("upgrades to a release that sets the optional values", async () => {
  const secret = { name: "other", key: "k" };
  const pod = {
    secrets: ["keys"],
    env: [{ name: "OTEL_EXPORTER_OTLP_HEADERS", valueFrom: { secretKeyRef: secret } }],
    podLabels: { team: "identity" },
    podAnnotations: { note: "true" },
    nodeSelector: { pool: "system" },
    tolerations: [{ operator: "Exists" }],
  };
  const both = ["authority", "edge"].flatMap((component) =>
    Object.entries(pod).map(([key, value]) => [`${component}.${key}`, value] as const),
  );
  await upgrade({
    ...Object.fromEntries(both),
    "edge.serviceKeySecret": secret,
    "redis.sentinelPasswordSecret": secret,
    "redis.caSecret": secret,
    "redis.certificateSecretName": "client",
    "image.pullSecrets": [{ name: "registry" }],
    "metrics.allowFrom": [{ namespaceSelector: {} }],
    serviceAccountAnnotations: { role: "redis" },
    caSecret: secret,
    ipv6: true,
  });

  for (const path of [AUTHORITY, EDGE]) {
    const { status, body } = await submit(await podOf(path));
    expect(status).toBe(201);
    expect(JSON.parse(body)).toMatchObject({
      metadata: { labels: pod.podLabels, annotations: pod.podAnnotations },
      spec: { nodeSelector: pod.nodeSelector, imagePullSecrets: [{ name: "registry" }] },
    });
  }
});

/** Uses existing Secrets, because this cluster lacks cert-manager's resource definitions. */
async function upgrade(overrides: object = {}): Promise<string> {
  const flags = setFlags(overrides);
  const secrets = "--set=authority.tls.secretName=server,edge.tls.secretName=edge";
  const args = ["upgrade", "--install", "coatcheck", CHART, ...flags, secrets];
  return await runHelm(args, manualValues(), server.kubeconfig);
}

async function read(path: string): Promise<Resource> {
  return JSON.parse((await server.call(path)).body) as Resource;
}

async function podOf(path: string): Promise<Resource["spec"]["template"]> {
  const { metadata, spec } = (await read(path)).spec.template;
  const journal = { name: "journal", persistentVolumeClaim: { claimName: "journal-coatcheck-0" } };
  const volumes = path === AUTHORITY ? [...spec.volumes, journal] : spec.volumes;
  return { metadata: { ...metadata, generateName: "pod-" }, spec: { ...spec, volumes } };
}

async function submit(pod: object): ReturnType<ApiServer["call"]> {
  return await server.call(`${PODS}?fieldValidation=Strict`, pod);
}
