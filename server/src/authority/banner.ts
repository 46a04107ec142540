import { styleText } from "node:util";

import { isLoopback, type ListenAddress } from "../base/listen-address.js";
import type { EnvironmentSettings } from "../configuration/environment/read-environment.js";
import { VARIABLES } from "../configuration/environment/variables.js";

/** A URL of host, port and database: it holds nothing that could be a secret. */
const PLAIN_URL = /^redis:\/\/[A-Za-z0-9.-]+(:\d+)?(\/\d+)?$/;
/** Text that a shell takes as it stands. */
const PLAIN_WORD = /^[A-Za-z0-9_.,:/=@%+-]+$/;
/** The highest port that there is. */
const PORT_MAX = 65_535;
/** The first port that needs no rights. */
const UNPRIVILEGED_PORT_MIN = 1_024;

/** The facts that the banner tells. */
interface BannerFacts {
  readonly address: string;
  readonly version: string;
  readonly config: EnvironmentSettings;
  /** True if callers are told apart. */
  readonly hasCallers: boolean;
  /** True if it runs from the sources, where only a loader of TypeScript finds the SDK. */
  readonly isFromSource: boolean;
  /** True if the reader sees colours. */
  readonly isColoured: boolean;
}

/** Writes the text that `npm start` prints: what is running, and three things to paste. */
export function formatBanner(facts: BannerFacts): string {
  const { address, version, config } = facts;
  const paint: Paint = (style, text) => (facts.isColoured ? styleText(style, text) : text);
  const store = config.redisUrl === undefined ? memoryWarning(paint) : redisLine(config, paint);
  // Every interface is no place to connect to.
  const target = address.replace(/^(0\.0\.0\.0|\[::\]):/, "127.0.0.1:");
  return [
    "",
    `${paint("bold", `Coatcheck ${version}`)} listens on ${paint("bold", address)}, ` +
      `no cache is staler than ${config.maxStalenessMs / 1000} s`,
    ...store,
    callersLine(facts, paint),
    "",
    paint("dim", "# Create a session (with grpcurl; the next one needs nothing):"),
    grpcurl({ ...facts, address: target }),
    "",
    ...program({ ...facts, address: target }, paint),
    "",
    ...nextStep(facts, paint),
    "",
    "",
  ].join("\n");
}

type Paint = (style: "bold" | "dim" | "yellow" | "green", text: string) => string;

function memoryWarning(paint: Paint): string[] {
  return [
    "",
    paint("yellow", "  MEMORY STORE: every session is gone when this process ends."),
    paint("yellow", "  One process, this machine only. For trying out and for tests."),
  ];
}

function redisLine(config: EnvironmentSettings, paint: Paint): string[] {
  // The URL may carry a password, so only its kind and the keys' prefix are said.
  const kind = config.redisUrl?.split("://")[0] ?? "redis";
  return [
    paint("green", `  Sessions are kept in Redis (${kind}), keys begin with ${config.namespace}`),
  ];
}

/** Tells who may call, in one line, so that an open authority surprises nobody. */
function callersLine({ config, hasCallers }: BannerFacts, paint: Paint): string {
  if (hasCallers) {
    return paint(
      "green",
      `  Only configured callers are served (${config.configurationPath ?? ""})`,
    );
  }
  return isLoopback(config.listen.host)
    ? paint("yellow", "  NO CALLERS CONFIGURED: every program on this machine may do everything.")
    : paint("yellow", "  NO CALLERS CONFIGURED: whoever reaches this address may do everything.");
}

function nextStep(facts: BannerFacts, paint: Paint): string[] {
  const { listen, metricsListen, redisUrl } = facts.config;
  if (redisUrl === undefined) {
    return [
      paint(
        "dim",
        "# Keep sessions in Redis 7 instead (end this one first), with as many replicas as you like:",
      ),
      startWith(facts, { COATCHECK_REDIS_URL: "redis://127.0.0.1:6379" }),
    ];
  }
  const { auditPath, archivePath } = facts.config;
  const taken = new Set([listen.port, metricsListen?.port]);
  return [
    paint("dim", "# Another replica on this machine:"),
    startWith(facts, {
      COATCHECK_LISTEN: nextTo(listen, taken),
      ...(metricsListen === undefined
        ? {}
        : { COATCHECK_METRICS_LISTEN: nextTo(metricsListen, taken) }),
      ...(auditPath === undefined ? {} : { COATCHECK_AUDIT_FILE: `${auditPath}-next` }),
      ...(archivePath === undefined ? {} : { COATCHECK_ARCHIVE_FILE: `${archivePath}-next` }),
    }),
  ];
}

/** Writes the address of the next port that is not taken, and takes it. Port 0 stays any free one. */
function nextTo({ host, port }: ListenAddress, taken: Set<number | undefined>): string {
  let next = port;
  while (next !== 0 && taken.has(next)) {
    next = next === PORT_MAX ? UNPRIVILEGED_PORT_MIN : next + 1;
  }
  taken.add(next);
  return `${host.includes(":") ? `[${host}]` : host}:${next}`;
}

/**
 * Writes the command that starts an authority as this one was started, with some variables
 * replaced. Without the others it would serve the same data, but without TLS or callers.
 */
function startWith(
  { config, isFromSource }: BannerFacts,
  replaced: Readonly<Record<string, string>>,
): string {
  const all: NodeJS.ProcessEnv = { ...config.given, ...replaced };
  const words = Object.keys(VARIABLES).flatMap((name) => {
    const value = all[name];
    return value === undefined ? [] : [`${name}=${quote(name, value)}`];
  });
  return [...words, isFromSource ? "npm start" : "npx --no-install coatcheck serve"].join(" ");
}

function quote(name: string, value: string): string {
  // A URL may carry a password: the shell takes it from where it is, or says that it is not there.
  if (name === "COATCHECK_REDIS_URL" && !PLAIN_URL.test(value)) return `"\${${name}:?}"`;
  return PLAIN_WORD.test(value) ? value : `'${value.replaceAll("'", "'\\''")}'`;
}

function grpcurl({ address, config, hasCallers, isFromSource }: BannerFacts): string {
  const folder = isFromSource ? "proto" : "node_modules/@coatcheck/proto";
  const schema = config.reflection
    ? ""
    : `-import-path ${folder} -proto coatcheck/v1/session_service.proto `;
  const key = hasCallers && config.tls?.clientCaPath === undefined;
  return [
    `grpcurl ${security(config)} ${schema}\\`,
    ...(key ? ['  -H "authorization: Bearer $SERVICE_KEY" \\'] : []),
    `  -d '{"tenant_id":"acme","subject":"alice"}' \\`,
    `  ${address} coatcheck.v1.SessionService/CreateSession`,
  ].join("\n");
}

function security({ tls }: EnvironmentSettings): string {
  if (tls === undefined) return "-plaintext";
  return tls.clientCaPath === undefined
    ? "-cacert ca.pem"
    : "-cacert ca.pem -cert client.pem -key client.key";
}

function sdkCredentials({ tls }: EnvironmentSettings): string {
  if (tls === undefined) return '"plaintext"';
  const root = 'rootCertificates: readFileSync("ca.pem")';
  return tls.clientCaPath === undefined
    ? `{ ${root} }`
    : `{ ${root}, privateKey: readFileSync("client.key"), certificateChain: readFileSync("client.pem") }`;
}

/** The program that a service begins with: in the sources, as a command for the shell. */
function program(facts: BannerFacts, paint: Paint): string[] {
  const lines = sdk(facts);
  return facts.isFromSource
    ? [
        paint(
          "dim",
          "# In a service (in this folder as it stands; the lines between are the program):",
        ),
        "node --conditions=@coatcheck/source --import=tsx --input-type=module <<'END'",
        ...lines,
        "END",
      ]
    : [paint("dim", "# In a service:"), ...lines];
}

function sdk({ address, config, hasCallers }: BannerFacts): string[] {
  const hasKey = hasCallers && config.tls?.clientCaPath === undefined;
  return [
    ...(hasKey ? ['import { env } from "node:process";'] : []),
    ...(config.tls === undefined ? [] : ['import { readFileSync } from "node:fs";']),
    'import { createSessionClient } from "@coatcheck/client";',
    "const sessions = createSessionClient({",
    `  target: "${address}", tenantId: "acme", clientName: "orders",`,
    `  credentials: ${sdkCredentials(config)},`,
    ...(hasKey ? ["  serviceKey: env.SERVICE_KEY,"] : []),
    "});",
    'const { token } = await sessions.create({ subject: "alice" });',
    "console.log((await sessions.validate(token)).kind); // valid, invalid or unavailable",
    "await sessions.close();",
  ];
}
