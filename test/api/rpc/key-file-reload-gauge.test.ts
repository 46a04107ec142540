// Each kind of file that the authority or the edge reloads has a gauge for a failed reload.

import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect, it } from "vitest";

import { keyedCaller } from "../../kit/deployment/callers.ts";
import { keysSection } from "../../kit/deployment/encryption-keys.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { parseSeries, scrape } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { startEdgeDeployment } from "../edge/deployment.ts";

/** Returns the labels of the gauge that have the value 1. */
async function failing(address: string): Promise<string> {
  const series = parseSeries((await scrape(address)).text);
  const gauges = series.filter(({ name }) => name === "coatcheck_reload_failing");
  expect(gauges).not.toEqual([]);
  return gauges.flatMap(({ labels, value }) => (value === 1 ? [labels["file"]] : [])).join();
}

/** Damages a file and then reverts it, without a signal. */
async function expectGauge(address: string, label: string, path: string): Promise<void> {
  const content = readFileSync(path);
  expect(await failing(address)).toBe("");

  writeFileSync(path, "calers:\n  typo\n");
  await eventually(async () => (await failing(address)) === label);

  writeFileSync(path, content);
  await eventually(async () => (await failing(address)) === "");
}

it("an authority reports each rejected file until it is reverted or fixed", async () => {
  const { port } = await deployment.startRedis();
  const password = join(deployment.folder(), "password");
  // The default user of a test Redis accepts any password.
  writeFileSync(password, "any");
  const key = join(deployment.folder(), "key");
  writeFileSync(key, Buffer.alloc(32, "key").toString("base64"));
  const configuration = deployment.configurationFile({
    encryption: { keys: [{ id: "a", file: key }] },
  });
  const tls = deployment.certificateAuthority().issue({ names: "IP:127.0.0.1" });
  const address = `127.0.0.1:${await freePort()}`;
  await deployment.startAuthorityProcess({
    redisUrl: `redis://default:@127.0.0.1:${port}`,
    env: {
      COATCHECK_CONFIG: configuration.path,
      COATCHECK_REDIS_PASSWORD_FILE: password,
      COATCHECK_TLS_CERT: tls.certPath,
      COATCHECK_TLS_KEY: tls.keyPath,
      COATCHECK_METRICS_LISTEN: address,
    },
  });

  await expectGauge(address, "configuration", configuration.path);
  await expectGauge(address, "configuration", key);
  await expectGauge(address, "tls", tls.certPath);
  // These files are not polled, so each scrape reads them.
  writeFileSync(password, "");
  expect(await failing(address)).toBe("redis-credentials");
  writeFileSync(password, "another");
  expect(await failing(address)).toBe("");

  rmSync(configuration.path);
  await eventually(async () => (await failing(address)) === "configuration");
  configuration.write({ encryption: keysSection(deployment, { ids: ["b"] }) });
  await eventually(async () => (await failing(address)) === "");
});

it("an edge reports each rejected file until it is reverted", async () => {
  const tls = deployment.certificateAuthority().issue({ names: "IP:127.0.0.1" });
  const serviceKeyFile = join(deployment.folder(), "service-key");
  writeFileSync(serviceKeyFile, keyedCaller("edge", ["validator"], "*").key);
  const { address: target } = await deployment.startAuthority();
  const authority = { target, credentials: "plaintext", serviceKeyFile } as const;
  const { edge, folder } = await startEdgeDeployment({}, { tls, authority });
  const address = edge.addresses.metrics ?? "";

  await expectGauge(address, "configuration", join(folder, "edge.yaml"));
  await expectGauge(address, "configuration", join(folder, "a.pem"));
  await expectGauge(address, "tls", tls.keyPath);
  await expectGauge(address, "authority-credentials", serviceKeyFile);
});
