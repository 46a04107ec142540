// An authority whose OTEL_ variables the exporters refuse.

import { inspect } from "node:util";

import { readEnvironment } from "#server/configuration/environment/read-environment.js";
import { afterEach, describe, expect, it, vi } from "vitest";

import { createAuthority } from "../../fixtures/authority.js";

afterEach(() => {
  vi.unstubAllEnvs();
});

describe("a start that an exporter refuses", () => {
  it.each([
    ["OTEL_EXPORTER_OTLP_HEADERS", "authorization=Bearer hunter2%0A"],
    ["OTEL_EXPORTER_OTLP_HEADERS", "Authorization: Basic hunter2=x"],
    ["OTEL_EXPORTER_OTLP_ENDPOINT", "http://ada:hunter2@collector:99999"],
  ])("names the variable and not its secret: %s=%s (S-44)", async (name, value) => {
    const given = {
      OTEL_EXPORTER_OTLP_PROTOCOL: "grpc",
      OTEL_EXPORTER_OTLP_ENDPOINT: "http://127.0.0.1:1",
      [name]: value,
    };
    for (const [key, text] of Object.entries(given)) vi.stubEnv(key, text);
    const { otlp } = readEnvironment(given);

    const error = await createAuthority({ otlp }).catch((thrown: unknown) => thrown);

    expect(inspect(error)).not.toContain("hunter2");
    expect(error).toBeInstanceOf(RangeError);
    expect(String(error)).toContain(name);
  });
});
