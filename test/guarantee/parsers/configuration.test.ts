import {
  EnvironmentError,
  readEnvironment,
} from "#server/configuration/environment/read-environment.ts";
import { VARIABLES } from "#server/configuration/environment/variables.ts";
import {
  ConfigurationFileError,
  FILE_BYTES_MAX,
  parseConfigurationFile,
  parseYaml,
} from "#server/configuration/read-file.ts";
import { buildSettings, limitsOf } from "#server/configuration/settings.ts";
import { noticesOf, warningsOf } from "#server/configuration/warnings.ts";
import { edgeSchema } from "#server/edge/schema.ts";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { parse, stringify } from "yaml";

import { filesUnder } from "../../kit/docs/files.ts";
import { fuzz, resultOrError } from "./fuzz.ts";

const SECRET = "0123456789abcdef".repeat(4);

const PASSWORD = "hunter2";

const ANCHORS = `x-base: &base { idle_timeout: 30m, binding: { user_agent: warn } }
policies:
  web:
    <<: *base
    absolute_timeout: 8h
  "007": *base
tenants:
  - id: 007
    policies: [web]
`;
const YAML_WORDS = [
  ...[": ", "- ", "? ", ", ", "{", "}", "[", "]", "'", "#", "|\n", ">-\n", "\n  ", "\n---\n", "~"],
  ...["&base ", "*base", "<<: ", "!!binary ", "!!set ", "!!timestamp ", "!x ", "%YAML 1.1\n---\n"],
  ...[".inf", ".nan", "0x10", "0s", "999999d", "policies:", "toString", '"\\e"', '"\\u202e"'],
];

/** The files that each release's tests use, in their own style and in two others. */
const files = filesUnder("test/compat/releases", ".yaml")
  .map(({ path, text }) => ({
    isEdge: path.includes("/edge"),
    text: text.replaceAll("$KEY_HASH", `sha256:${SECRET}`).replaceAll("$FOLDER", "/secrets"),
  }))
  .concat({ isEdge: false, text: ANCHORS })
  .flatMap(({ isEdge, text }) => {
    const value: unknown = parse(text, { schema: "failsafe", merge: true, uniqueKeys: false });
    // Another style would lose the anchors, or all but the last of several `policies` sections.
    const hasOneStyle = text === ANCHORS || text.split(/^policies:/m).length > 2;
    const styles = hasOneStyle ? [text] : [text, stringify(value), JSON.stringify(value)];
    return styles.map((valid) => ({ isEdge, valid, expected: read(text, isEdge) }));
  });

function read(text: string, isEdge: boolean): object {
  if (isEdge) return parseYaml(text, edgeSchema);
  const file = parseConfigurationFile(text);
  const notes = [...noticesOf(file), ...warningsOf(file, text)];
  // The key sections would read files.
  const settings = buildSettings(
    { ...file, encryption: undefined, delegation: undefined },
    undefined,
  );
  return { file, notes, limits: limitsOf(settings) };
}

it("a configuration file is read, or rejected with a short message", async () => {
  await fuzz("configuration files", {
    samples: fc.constantFrom(...files),
    words: YAML_WORDS,
    bytesMax: FILE_BYTES_MAX,
    check(input, { isEdge, valid, expected }) {
      const text = input.toString();
      const result = resultOrError(Error, () => read(text, isEdge));
      if (text === valid) expect(result).toEqual(expected);
      if (!(result instanceof Error)) return true;
      // `openLiveFile` reports both as mistakes in the file.
      expect([ConfigurationFileError, RangeError]).toContain(result.constructor);
      expect(result.message).not.toContain(SECRET);
      expect(result.message.length).toBeLessThan(3_000);
      return false;
    },
  });
});

const ENVIRONMENTS = [
  {
    valid: `COATCHECK_REDIS_URL=rediss+sentinel://app:${PASSWORD}@a:26379,[::1]/primary
COATCHECK_REDIS_REPLICAS=2
COATCHECK_REDIS_MIN_REPLICAS=1
COATCHECK_REDIS_MAX_LAG=5s
COATCHECK_JOURNAL_DIR=/journal
COATCHECK_LOG_LEVEL=warning`,
    expected: { redis: { name: "primary", password: PASSWORD }, logLevel: "warn" },
  },
  {
    valid: `COATCHECK_REDIS_URL=redis://:${PASSWORD}@localhost:6379/2
COATCHECK_LISTEN=[::1]:7443
COATCHECK_METRICS_LISTEN=9464
COATCHECK_MAX_STALENESS=1500ms
COATCHECK_NAMESPACE="shop:"
COATCHECK_EVICT_IDLE_SESSIONS_AFTER=2h`,
    expected: { redis: { database: 2 }, maxStalenessMs: 1_500, namespace: "shop:" },
  },
  {
    valid: `OTEL_EXPORTER_OTLP_HEADERS=authorization=${PASSWORD}
OTEL_EXPORTER_OTLP_ENDPOINT=https://collector.example:4318
OTEL_TRACES_SAMPLER=parentbased_traceidratio
OTEL_TRACES_SAMPLER_ARG=0.25
COATCHECK_REFLECTION=off`,
    expected: { reflection: false },
  },
];

function readVariables(text: string): object {
  const lines = text.split("\n").map((line) => /^([^=]*)=?(.*)$/s.exec(line)?.slice(1) ?? []);
  const settings = readEnvironment(Object.fromEntries(lines) as NodeJS.ProcessEnv);
  return { ...settings, redis: parseRedisUrl(settings.redisUrl ?? "redis://localhost") };
}

it("the environment is read, or rejected with its reason and without a password", async () => {
  await fuzz("environment variables", {
    samples: fc.constantFrom(...ENVIRONMENTS),
    words: [
      ..."=:@/,?[]'".split(""),
      "off",
      "true",
      ...Object.keys(VARIABLES).map((it) => `\n${it}=`),
    ],
    // Linux allows 128 KiB for a variable.
    bytesMax: 131_072,
    check(input, { valid, expected }) {
      const text = input.toString();
      const result = resultOrError(Error, () => readVariables(text));
      if (text === valid) expect(result).toMatchObject(expected);
      if (!(result instanceof Error)) return true;
      // The authority exits with code 2 for these.
      if (!(result instanceof EnvironmentError || result instanceof RangeError)) throw result;
      expect(result.message).toMatch(/^(?:Cannot|Unknown environment variable|SELECT_REFUSED)/);
      // An edit can move the password to a variable that holds no secret.
      const isInPlace =
        text.startsWith(valid.slice(0, valid.indexOf("=") + 1)) &&
        text.lastIndexOf(PASSWORD) < text.indexOf("\n");
      if (isInPlace) expect(result.message).not.toContain(PASSWORD);
      return false;
    },
  });
});
