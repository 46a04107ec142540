import { DRAIN_MS_MAX } from "#server/authority/fixed-limits.ts";
import { isMetricsTls } from "#server/transport/exposure.ts";
import { describe, expect, it } from "vitest";
import { parse } from "yaml";

import { docsCodeBlock } from "../../kit/docs/code-blocks.ts";
import { CHART, find, manualValues, render, type Resource, runHelm, VOTING } from "./chart.ts";

it("mounts the manual's delegation key where the configuration names it", async () => {
  const { authority } = parse(docsCodeBlock("delegation.md", "# Helm values")) as {
    authority: { secrets: string[]; config: { delegation: object } };
  };

  const resources = await render({
    "authority.secrets": authority.secrets,
    "authority.config.delegation": authority.config.delegation,
  });

  const mountPath = "/etc/coatcheck/secrets/delegation";
  const { containers } = find(resources, "StatefulSet", "coatcheck").spec.template.spec;
  expect(containers[0].volumeMounts).toContainEqual(expect.objectContaining({ mountPath }));
  expect(find(resources, "ConfigMap", "coatcheck").data["config.yaml"]).toContain(`${mountPath}/`);
});

describe("invalid values", () => {
  it("are all reported at once", async () => {
    await expect(runHelm(["template", CHART], {})).rejects.toThrow(
      /image\.repository.*\n- redis\.url.*\n- authority\.config\.callers.*\n.*tls\.secretName/,
    );
  });

  it.each([
    ["replicaCount", 3, "'replicaCount' not allowed"],
    ["authority.replica", 3, "'replica' not allowed"],
    ["authority.tls.mode", "mtls", "/authority/tls/mode"],
    ["authority.config.limit", {}, "authority.config.limit is not a section"],
    ["authority.allowFrom", [{ podSelector: { app: "x" } }], "'app' not allowed"],
    ["authority.env", [{ name: "COATCHECK_LISTEN", value: "1" }], "not set COATCHECK_LISTEN"],
    ["edge.env", [{ name: "COATCHECK_SERVICE_KEY", value: "k" }], "not set COATCHECK_SERVICE_KEY"],
    ["authority.env", [{ name: "COATCHECK_VOTER", value: "0" }], "not set COATCHECK_VOTER"],
    ["authority.voters.enabled", true, "needs authority.replicas of at least 3"],
    ["authority.voters.requireVotes", true, "needs authority.voters.enabled"],
    ["edge.allowFrom", [], "edge.allowFrom must select your proxy"],
    ["edge.config.tenant", "", "edge.config.tenant and edge.config.rules are required"],
    ["authority.tls.mode", "server", "the edge needs edge.serviceKeySecret.name"],
    ["metrics.serviceMonitor.enabled", true, "metrics.allowFrom must select your Prometheus"],
    ["metrics.serviceMonitor.enabled", true, "Prometheus needs a client certificate"],
  ])("are named: %s = %j", async (path, value, message) => {
    await expect(render({ [path]: value })).rejects.toThrow(message);
  });

  it.each([
    "redis://:hunter2@redis",
    "redis://hunter2@redis",
    "rediss://user:hunter2:@redis",
    "redis://redis?password=hunter2",
    "hunter2",
  ])("do not print the password in %s", async (url) => {
    const error = String(await render({ "redis.url": url }).catch((cause: unknown) => cause));

    expect(error).toContain("- redis.url ");
    expect(error).not.toContain("hunter2");
  });
});

describe("voters", () => {
  it("need journals", async () => {
    await expect(render({ ...VOTING, "authority.journal.enabled": false })).rejects.toThrow(
      "needs authority.journal.enabled",
    );
  });

  // `helm upgrade --reuse-values` from an older chart has no such section.
  it.each([{}, { "authority.voters": null }])("are off with %j", async (overrides) => {
    expect(JSON.stringify(await render(overrides))).not.toMatch(/VOTE|DoNotSchedule/);
  });

  it.each([
    [false, ["COATCHECK_VOTER"], []],
    [true, ["COATCHECK_REQUIRE_VOTES", "COATCHECK_VOTER"], ["COATCHECK_REQUIRE_VOTES"]],
  ])("get their variables if requireVotes is %s", async (isRequired, authority, restore) => {
    const overrides = { "authority.voters.requireVotes": isRequired, "restore.journals": 3 };
    const resources = await render({ ...VOTING, ...overrides });

    const variables = [
      find(resources, "StatefulSet", "coatcheck"),
      find(resources, "Pod", "coatcheck-restore-0"),
      find(resources, "Deployment", "coatcheck-edge"),
    ].map((resource) => JSON.stringify(resource).match(/COATCHECK_\w*VOTE\w/g) ?? []);

    expect(variables).toEqual([authority, restore, []]);
  });
});

it("passes helm lint", async () => {
  expect(await runHelm(["lint", "--strict", CHART], manualValues())).toContain("0 chart(s) failed");
});

it.each([
  ["authority.config.policies.web.idle_timeout", "5m", []],
  ["edge.config.rules.admin.min_aal", 2, []],
  ["authority.config.limits.log_events", 20_000, ["StatefulSet"]],
  ["edge.config.rules.other.tenant", "globex", ["Deployment"]],
  ["edge.config.cache_entries_max", 1000, ["Deployment"]],
  ["edge.config.subset_size", 3, ["Deployment"]],
])("replaces pods only if it must, for %s", async (path, value, expected) => {
  const [before, after] = await Promise.all([render(), render({ [path]: value })]);

  const unchanged = workloads(before).map(({ spec }) => JSON.stringify(spec.template));
  const replaced = workloads(after).filter(
    ({ spec }) => !unchanged.includes(JSON.stringify(spec.template)),
  );

  expect(replaced.map(({ kind }) => kind)).toEqual(expected);
});

it("gives pods time to shut down, no service links and no subPath mounts", async () => {
  const resources = await render();
  const { spec } = find(resources, "StatefulSet", "coatcheck").spec.template;
  const { seconds } = spec.containers[0].lifecycle.preStop.sleep;

  expect(spec.terminationGracePeriodSeconds).toBeGreaterThan(seconds + DRAIN_MS_MAX / 1000);
  expect(workloads(resources).map((item) => item.spec.template.spec.enableServiceLinks)).toEqual([
    false,
    false,
  ]);
  expect(JSON.stringify(resources)).not.toContain("subPath");
});

it("denies all clients if authority.allowFrom is empty", async () => {
  const resources = await render({ "authority.allowFrom": [], "edge.enabled": false });

  expect(find(resources, "NetworkPolicy", "coatcheck").spec.ingress).toBeUndefined();
});

it("gives the edge its tenants, and the role issuer if it rotates tokens", async () => {
  const resources = await render({
    "edge.config.cookie.rotate_every": "15m",
    "edge.config.rules.other.tenant": "globex",
  });
  const { data } = find(resources, "ConfigMap", "coatcheck");

  expect((parse(data["config.yaml"] ?? "") as { callers: object[] }).callers).toContainEqual({
    name: "edge",
    roles: ["validator", "revoker", "issuer"],
    tenants: ["acme", "globex"],
    dns_names: ["coatcheck-edge.auth.svc.cluster.local"],
  });
});

// Local processes cannot show this, because metrics on a loopback address are always plaintext.
it.each([
  [{}, "https"],
  [{ "authority.tls.mode": "server", "edge.enabled": false }, undefined],
])("scrapes metrics as the authority serves them, with %j", async (overrides, scheme) => {
  const resources = await render({
    "metrics.allowFrom": [{ podSelector: {} }],
    "metrics.serviceMonitor.enabled": true,
    "metrics.serviceMonitor.certificateSecretName": "prometheus",
    ...overrides,
  });
  const { spec } = find(resources, "StatefulSet", "coatcheck").spec.template;
  const names = new Set(spec.containers[0].env?.map(({ name }) => name));
  const [endpoint] = find(resources, "ServiceMonitor", "coatcheck").spec.endpoints;

  const isTls = isMetricsTls({
    listen: { host: "0.0.0.0", port: 9464 },
    hasClientCertificates: names.has("COATCHECK_TLS_CLIENT_CA"),
    dangerousPlaintext: names.has("COATCHECK_DANGEROUS_PLAINTEXT"),
  });

  expect([isTls, endpoint?.scheme]).toEqual([scheme === "https", scheme]);
  // The alert rules expect this job.
  expect(endpoint).toMatchObject({
    relabelings: [{ targetLabel: "job", replacement: "coatcheck" }],
  });
});

it("scrapes the edge with a certificate from the proxy CA", async () => {
  const values = {
    "edge.proxyCaSecret.name": "proxy-ca",
    "metrics.allowFrom": [{ podSelector: {} }],
    "metrics.serviceMonitor.enabled": true,
    "metrics.serviceMonitor.certificateSecretName": "main",
  };
  const path = "metrics.serviceMonitor.edgeCertificateSecretName";
  const resources = await render({ ...values, [path]: "proxy" });

  for (const [monitor, name] of [
    ["coatcheck", "main"],
    ["coatcheck-edge", "proxy"],
  ] as const) {
    expect(find(resources, "ServiceMonitor", monitor).spec.endpoints).toMatchObject([
      {
        tlsConfig: {
          ca: { secret: { name: "main" } },
          cert: { secret: { name } },
          keySecret: { name },
        },
      },
    ]);
  }
  await expect(render(values)).rejects.toThrow(path);
});

function workloads(resources: readonly Resource[]): Resource[] {
  return resources.filter(({ kind }) => ["StatefulSet", "Deployment"].includes(kind));
}
