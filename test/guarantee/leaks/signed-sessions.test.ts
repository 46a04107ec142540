// Searches what a gateway, two services and an authority instance can print for signed sessions and
// for each caller's decryption key. `leak-scan.ts` searches an instance's output and Redis under load.

import { inspect } from "node:util";

import type { SessionClient } from "@coatcheck/client";
import { delegationHeaders, forwardingHeaders } from "@coatcheck/client/http";
import { PrometheusExporter, PrometheusSerializer } from "@opentelemetry/exporter-prometheus";
import { MeterProvider } from "@opentelemetry/sdk-metrics";
import { expect, it } from "vitest";

import { ADA, CALLERS, delegatingConfiguration, gateOf } from "../../kit/deployment/delegation.ts";
import { CHAIN, SIGNED_HEADER, usageOf } from "../../kit/deployment/signed-sessions.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { scrape } from "../../kit/telemetry/prometheus.ts";
import { traceService } from "../../kit/telemetry/service-traces.ts";
import { Canaries } from "./canaries.ts";
import { addDecryptionKeys, serialize } from "./traffic.ts";

const IN_FULL = {
  depth: 12,
  showHidden: true,
  getters: true,
  maxArrayLength: null,
  maxStringLength: null,
};

/** Searches every way to print a value. Without white space, a buffer prints as its hexadecimal form. */
function search(secrets: Canaries, value: unknown): string[] {
  const texts = [inspect(value, IN_FULL), inspect(value, { ...IN_FULL, customInspect: false })];
  try {
    texts.push(serialize(value));
  } catch (error) {
    // A circular structure has no JSON.
    if (!(error instanceof TypeError)) throw error;
  }
  return secrets.findInBytes(Buffer.from(texts.join("|").replaceAll(/\s/g, "")));
}

it("no signed session or decryption key is in a log, error, metric, trace, status or SDK object", async () => {
  using traces = traceService();
  const reader = new PrometheusExporter({ preventServerStart: true });
  const meterProvider = new MeterProvider({ readers: [reader] });
  const log = new CollectedLog();
  const logged: unknown[] = [];
  const logger = {
    info: (...line: unknown[]) => logged.push(line),
    warn: (...line: unknown[]) => logged.push(line),
  };
  const authority = await deployment.startAuthority({
    configuration: delegatingConfiguration(undefined, undefined, { signed_sessions: true }),
    metricsListen: { host: "127.0.0.1", port: 0 },
    log,
  });
  const secrets = new Canaries();
  async function connect(name: keyof typeof CALLERS) {
    const serviceKey = CALLERS[name].key;
    await addDecryptionKeys(deployment.api(authority, { serviceKey }), secrets);
    const { tracerProvider } = traces;
    const client = deployment.sdk(authority, { serviceKey, logger, meterProvider, tracerProvider });
    await client.ready();
    return { client, admit: gateOf(client, { logger, acceptDelegation: name !== "gateway" }) };
  }
  const ends = await Promise.all([connect("gateway"), connect("orders"), connect("billing")]);
  const [gateway, orders, billing] = ends;
  const results: unknown[] = [];
  const errors: unknown[] = [];
  async function validate(client: SessionClient, token: string, options: object): Promise<void> {
    await client.validate(token, { acceptDelegation: true, ...options }).then(
      (result) => results.push(result),
      (error: unknown) => errors.push(error),
    );
  }

  const requests = await traces.request("request", async () => {
    const { token } = await gateway.client.create(ADA);
    const atGateway = await gateway.admit(token);
    const headers = await delegationHeaders(atGateway, CHAIN);
    const { authorization = "", [SIGNED_HEADER]: value = "" } = headers;
    secrets.addSignedSession(value);
    const bearer = authorization.slice("Bearer ".length);
    await validate(billing.client, bearer, { signedSession: `${value}AA` });
    const atOrders = await orders.admit(headers);
    const atBilling = await billing.admit(forwardingHeaders(atOrders));
    // A caller's mistakes put the value where an error message could quote it.
    for (const signedSession of [[value, value], { value }, `${value}, ${value}`])
      await validate(gateway.client, bearer, { signedSession });
    for (const option of ["versionHint", "tenantId", "minRevision", "acceptDelegation", "signed"])
      await validate(orders.client, bearer, { signedSession: value, [option]: value });
    await validate(orders.client, value, { signedSession: bearer });
    await orders.client.get(value).catch((error: unknown) => errors.push(error));
    await gateway.client.revoke({ token });
    await validate(gateway.client, bearer, { signedSession: value });
    return [atGateway, atOrders, atBilling, await gateway.admit(headers)];
  });
  const { resourceMetrics } = await reader.collect();
  const places = {
    results,
    errors,
    "the requests' session objects": requests,
    "the clients": ends.map(({ client }) => client),
    "status()": ends.map(({ client }) => client.status()),
    "the SDK's metrics": [new PrometheusSerializer().serialize(resourceMetrics)],
    "the SDK's spans": traces.spans().map(({ name, attributes, events, status }) => {
      return { name, attributes, events, status };
    }),
    "the authority's metrics": [(await scrape(authority.metricsAddress ?? "")).text],
    "the logs": [...logged, ...log.entries],
  };

  expect(usageOf(orders.client)).toMatchObject({ used: 1 });
  expect(usageOf(billing.client)).toMatchObject({ malformed: 1 });
  for (const [place, values] of Object.entries(places)) {
    expect(values, place).not.toEqual([]);
    expect(
      values.flatMap((value) => search(secrets, value)),
      place,
    ).toEqual([]);
  }
});

it("the search finds a signed session and a key in each form that it may take", () => {
  const secrets = new Canaries();
  const key = Buffer.from(`+/${"Key5".repeat(10)}A`, "base64");
  const value = `ccs1_${"salt".repeat(6)}${"signature".repeat(6)}`;
  secrets.addKey("a key", key);
  secrets.addSignedSession(value);
  const encoded = (["hex", "base64", "base64url"] as const).map((form) => key.toString(form));

  for (const leaked of [key, new Uint8Array(key), ...encoded, value.slice(5, 30), value.slice(-30)])
    expect(search(secrets, new Error("failed", { cause: { leaked } }))).not.toEqual([]);
});
