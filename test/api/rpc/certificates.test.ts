import { appendFileSync, copyFileSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type ConnectionOptions } from "node:tls";

import type { Authority } from "#server/authority/create-authority.ts";
import { createLog } from "#server/telemetry/logging.ts";
import { WatchRevocationsRequest } from "@coatcheck/proto";
import { credentials, type ChannelCredentials } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { type SessionApi, failure } from "../../kit/clients/session-api.ts";
import { callersSection, newServiceKey, type TestCaller } from "../../kit/deployment/callers.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { type TestCa, type Certificate } from "../../kit/tls/certificates.ts";
import { rawNames } from "../../kit/tls/x509.ts";
import { TestWatch } from "./watch-client.ts";

const LOGIN = "spiffe://example.org/login";
const SERVER_NAMES = "DNS:localhost,IP:127.0.0.1";
const CALLERS: TestCaller[] = [
  { name: "login", roles: ["issuer", "validator"], tenants: ["acme"], uris: [LOGIN] },
  { name: "edge", roles: ["issuer"], tenants: ["acme"], dnsNames: ["edge.example"] },
  { name: "operator", roles: ["admin"], tenants: "*", key: newServiceKey() },
];

const suite = suiteDeployment();
const ca = suite.certificateAuthority();
const otherCa = suite.certificateAuthority("another authority");
const server = ca.issue({ names: SERVER_NAMES });
const loginCert = ca.issue({ names: `URI:${LOGIN}` });
const configuration = suite.configurationFile(callersSection(CALLERS));

function tlsCredentials(trusted: TestCa, clientCert?: Certificate): ChannelCredentials {
  return credentials.createSsl(trusted.cert, clientCert?.key ?? null, clientCert?.cert ?? null);
}

function callAs(address: string, security: ChannelCredentials): SessionApi {
  return deployment.api(address, { security });
}

/** Copies of the server's TLS files, which a test may overwrite. */
class Files {
  readonly certPath: string;
  readonly keyPath: string;
  readonly clientCaPath: string;

  constructor(name: string) {
    [this.certPath, this.keyPath, this.clientCaPath] = ["cert", "key", "ca"].map((part) =>
      join(ca.folder, `${name}-${part}.pem`),
    ) as [string, string, string];
    this.present(server);
    copyFileSync(ca.path, this.clientCaPath);
  }

  present({ certPath, keyPath }: Certificate): void {
    copyFileSync(certPath, this.certPath);
    copyFileSync(keyPath, this.keyPath);
  }
}

interface Running {
  readonly authority: Authority;
  readonly files: Files;
  readonly errors: () => string[];
}

async function startMutual(name: string): Promise<Running> {
  const files = new Files(name);
  const lines: string[] = [];
  const authority = await deployment.startAuthority({
    tls: files,
    configurationPath: configuration.path,
    log: createLog("info", { write: (line: string) => void lines.push(line) }),
  });
  return { authority, files, errors: () => lines.filter((line) => line.includes('"error"')) };
}

describe("a client certificate", () => {
  let running: Running;

  const invalidCredentials: [string, () => ChannelCredentials, object][] = [
    ["that is missing", () => tlsCredentials(ca), { code: "UNAVAILABLE" }],
    [
      "that is self-signed",
      () => tlsCredentials(ca, ca.selfSigned({ names: `URI:${LOGIN}` })),
      { code: "UNAVAILABLE" },
    ],
    [
      "that has expired",
      () => tlsCredentials(ca, ca.issue({ names: `URI:${LOGIN}`, days: -1 })),
      { code: "UNAVAILABLE" },
    ],
    [
      "from an untrusted CA",
      () => tlsCredentials(ca, otherCa.issue({ names: `URI:${LOGIN}` })),
      { code: "UNAVAILABLE" },
    ],
    [
      "with a name that belongs to no caller",
      () => tlsCredentials(ca, ca.issue({ names: "URI:spiffe://example.org/intruder" })),
      { code: "UNAUTHENTICATED", reason: "CALLER_UNKNOWN" },
    ],
    [
      "with a caller's DNS name as an email address",
      () => tlsCredentials(ca, ca.issue({ names: "DNS:localhost,email:edge.example" })),
      { code: "UNAUTHENTICATED", reason: "CALLER_UNKNOWN" },
    ],
    [
      "with the names of two callers",
      () => tlsCredentials(ca, ca.issue({ names: `URI:${LOGIN},DNS:edge.example` })),
      { code: "UNAUTHENTICATED", reason: "CALLER_UNKNOWN" },
    ],
  ];

  it.each(invalidCredentials)(
    "%s is rejected for Watch, Sync and CreateSession (S-26)",
    async (_, security, refusal) => {
      running = await startMutual("zoo");
      const api = callAs(running.authority.address, security());
      const watch = new TestWatch(
        api.revocations.watchRevocations(WatchRevocationsRequest.fromPartial({})),
      );

      await watch.ended;

      expect(watch.refusal).toMatchObject(refusal);
      expect(watch.messages).toEqual([]);
      expect(await failure(api.sync())).toMatchObject(refusal);
      expect(await failure(api.create())).toMatchObject(refusal);
      expect(running.authority.stats().sessionsCreated).toBe(0);
    },
  );

  const unknownIdentities: [string, () => string][] = [
    ["a caller's URI in different letter case", () => "URI:spiffe://example.org/Login"],
    ["a caller's URI plus a trailing slash", () => `URI:${LOGIN}/`],
    [
      "a wildcard or an extension of a caller's DNS name",
      () => "DNS:*.example,DNS:edge.example.evil.example",
    ],
    [
      "a separator in a name (CVE-2021-44532)",
      () => rawNames([["URI", `spiffe://evil.example/x, URI:${LOGIN}`]]),
    ],
    ["a quote in a name", () => rawNames([["DNS", 'x", DNS:edge.example, URI:"']])],
    ["a NUL in a name", () => rawNames([["DNS", "edge.example\0.evil.example"]])],
    ["a newline in a name", () => rawNames([["DNS", "edge.example\n"]])],
    [
      "the raw-encoded names of two different callers",
      () => rawNames([["DNS", "edge.example"], ["URI", LOGIN]]), // prettier-ignore
    ],
  ];

  it.each(unknownIdentities)("with %s is rejected as CALLER_UNKNOWN", async (_, names) => {
    running = await startMutual("stranger");
    const api = callAs(running.authority.address, tlsCredentials(ca, ca.issue({ names: names() })));

    expect(await failure(api.create())).toMatchObject({ reason: "CALLER_UNKNOWN" });
    expect(await failure(api.sync())).toMatchObject({ reason: "CALLER_UNKNOWN" });
  });

  it("takes precedence over a service key, unless it matches no caller", async () => {
    running = await startMutual("decides");
    const serviceKey = String(CALLERS[2]?.key);
    const [login, unknownCaller] = [loginCert, ca.issue({ names: "DNS:sidecar.example" })].map(
      (clientCert) =>
        deployment.api(running.authority, { security: tlsCredentials(ca, clientCert), serviceKey }),
    );

    expect((await login?.create())?.token).not.toBe("");
    expect(await failure(Promise.resolve(login?.stats()))).toMatchObject({
      reason: "CALLER_NOT_ALLOWED",
    });
    expect((await unknownCaller?.stats())?.sessionsCreated).toBe(1n);
  });

  it("identifies a caller even if it lists the caller's name twice or also lists an unknown name", async () => {
    running = await startMutual("twice");

    for (const names of ["DNS:edge.example,DNS:EDGE.example", `DNS:*.example,URI:${LOGIN}`]) {
      const api = callAs(running.authority.address, tlsCredentials(ca, ca.issue({ names })));
      expect((await api.create()).token).not.toBe("");
    }
  });

  it("with a caller's URI or DNS name gets exactly that caller's permissions", async () => {
    running = await startMutual("right");
    const login = callAs(running.authority.address, tlsCredentials(ca, loginCert));
    const edge = callAs(
      running.authority.address,
      tlsCredentials(ca, ca.issue({ names: "DNS:Edge.Example" })),
    );

    const { token } = await login.create();

    expect((await login.validate(token)).session?.subject).toBe("alice");
    expect((await edge.create()).token).not.toBe("");
    expect(await failure(edge.validate(token))).toMatchObject({ reason: "CALLER_NOT_ALLOWED" });
  });
});

describe("the authority's TLS listener", () => {
  it("cannot be called in plaintext, or by a client that does not trust the server's CA", async () => {
    const { authority } = await startMutual("plaintext");

    const plaintext = callAs(authority.address, credentials.createInsecure());
    const distrustingClient = callAs(authority.address, tlsCredentials(otherCa, loginCert));

    expect(await failure(plaintext.create())).toMatchObject({ code: "UNAVAILABLE" });
    expect(await failure(distrustingClient.create())).toMatchObject({ code: "UNAVAILABLE" });
  });

  it("requires no client certificate if no client CA is configured", async () => {
    const files = new Files("one-way");
    const authority = await deployment.startAuthority({
      tls: { certPath: files.certPath, keyPath: files.keyPath },
    });

    expect((await callAs(authority.address, tlsCredentials(ca)).create()).token).not.toBe("");
  });

  it("rejects TLS 1.0 and 1.1, even if NODE_OPTIONS enables them (S-25)", async () => {
    const child = await startProcess({
      // OpenSSL itself rejects old TLS versions unless its security level is lowered to 0.
      NODE_OPTIONS: "--tls-min-v1.0 --tls-cipher-list=DEFAULT:@SECLEVEL=0",
    });

    const versions = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"] as const;
    const negotiated = await Promise.all(versions.map((version) => handshake(child.port, version)));

    expect(negotiated).toEqual(["refused", "refused", "TLSv1.2", "TLSv1.3"]);
  });

  it("serves the container's health check, although its certificate matches no caller", async () => {
    const { clientCaPath, certPath, keyPath } = new Files("health");
    const env = {
      COATCHECK_CONFIG: configuration.path,
      COATCHECK_TLS_CERT: certPath,
      COATCHECK_TLS_KEY: keyPath,
      COATCHECK_TLS_CLIENT_CA: clientCaPath,
    };
    const { port } = await startProcess(env);

    const check = deployment.startChild("server/src/cli/health.ts", {
      args: ["", `127.0.0.1:${port}`],
      env,
    });

    expect(await check.exited).toMatchObject({ code: 0 });
    expect(check.stdout).toContain("SERVING");
  });

  it.each(["without callers", "without TLS"])(
    "refuses to listen on a non-loopback address %s",
    async (condition) => {
      const files = new Files("exposed");
      const child = deployment.startChild("server/src/main.ts", {
        env: {
          COATCHECK_LISTEN: "0.0.0.0:0",
          COATCHECK_REDIS_URL: "redis://127.0.0.1:1",
          ...(condition === "without TLS"
            ? { COATCHECK_CONFIG: configuration.path }
            : {
                COATCHECK_TLS_CERT: files.certPath,
                COATCHECK_TLS_KEY: files.keyPath,
                COATCHECK_TLS_CLIENT_CA: files.clientCaPath,
              }),
        },
      });

      expect(await child.exited).toMatchObject({ code: 2 });
      expect(child.stderr).toContain(
        condition === "without TLS"
          ? "a non-loopback address needs TLS"
          : "without configured callers, only loopback addresses are allowed",
      );
    },
  );
});

describe("replaced certificate files", () => {
  it("prevent the resumption of a TLS session that was established under the old client CA", async () => {
    const { authority, files } = await startMutual("resumed");
    const first = await resume(authority.port, undefined);
    const again = await resume(authority.port, first.ticket);
    expect([first.outcome, again.outcome]).toEqual(["handshake", "resumed"]);

    copyFileSync(otherCa.path, files.clientCaPath);
    authority.reload();

    expect((await resume(authority.port, first.ticket)).outcome).toBe("refused");
  });

  it("cause no failed call under load, and an old client certificate is rejected once its CA is removed (S-29)", async () => {
    const { authority, files } = await startMutual("rotated");
    const both = Buffer.concat([ca.cert, otherCa.cert]);
    const successor = otherCa.issue({ names: `URI:${LOGIN}` });
    function trustBoth({ key, cert }: Certificate): ChannelCredentials {
      return credentials.createSsl(both, key, cert);
    }
    let clientCert = loginCert;
    let isLoaded = true;
    let calls = 0;
    const failures: unknown[] = [];
    const { token } = await callAs(authority.address, trustBoth(loginCert)).create();
    const load = Array.from({ length: 8 }, async () => {
      while (isLoaded) {
        // Open a new connection every five calls, so that the load includes TLS handshakes.
        const api = deployment.api(authority, { security: trustBoth(clientCert) });
        for (let call = 0; call < 5; call += 1) {
          calls += 1;
          await api.validate(token).catch((error: unknown) => failures.push(error));
        }
        api.close();
      }
    });
    async function after(count: number): Promise<void> {
      const from = calls;
      await eventually(() => calls >= from + count);
    }

    await after(50);
    appendFileSync(files.clientCaPath, otherCa.cert);
    authority.reload();
    await after(50);
    files.present(otherCa.issue({ names: SERVER_NAMES }));
    authority.reload();
    clientCert = successor;
    await after(100);
    copyFileSync(otherCa.path, files.clientCaPath);
    authority.reload();
    await after(50);
    isLoaded = false;
    await Promise.all(load);

    expect(failures).toEqual([]);
    expect(calls).toBeGreaterThan(250);
    const old = callAs(authority.address, trustBoth(loginCert));
    expect(await failure(old.validate(token))).toMatchObject({ code: "UNAVAILABLE" });
  });

  it("are loaded automatically, without an explicit reload", async () => {
    const { authority, files } = await startMutual("found");
    const successor = otherCa.issue({ names: SERVER_NAMES });

    files.present(successor);

    await eventually(async () => (await serverIssuer(authority.port)) === "another authority");
  });

  it("that are invalid leave the old ones in use and log one error each, without key material", async () => {
    const { authority, files, errors } = await startMutual("mistaken");
    const other = otherCa.issue({ names: SERVER_NAMES });
    const mistakes: (() => void)[] = [
      () => {
        copyFileSync(other.certPath, files.certPath);
      },
      () => {
        writeFileSync(
          files.certPath,
          "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
        );
      },
      () => {
        rmSync(files.certPath);
      },
      () => {
        files.present(ca.issue({ names: SERVER_NAMES, days: -1 }));
      },
      () => {
        files.present(other);
        writeFileSync(files.clientCaPath, "nothing");
      },
      () => {
        // A half-written CA bundle. Node would load the first CA and silently ignore the second.
        const half = otherCa.cert.subarray(0, otherCa.cert.length / 2);
        writeFileSync(files.clientCaPath, Buffer.concat([ca.cert, half]));
      },
      () => {
        const text = otherCa.cert.toString().replace(/\n[^-]{20}/, "\n");
        writeFileSync(files.clientCaPath, ca.cert.toString() + text);
      },
      () => {
        rmSync(files.clientCaPath);
        mkdirSync(files.clientCaPath);
      },
    ];

    for (const [index, mistake] of mistakes.entries()) {
      mistake();
      authority.reload();

      const api = deployment.api(authority, { security: tlsCredentials(ca, loginCert) });
      expect((await api.create()).token).not.toBe("");
      api.close();
      expect(errors()).toHaveLength(index + 1);
    }
    expect(errors().map((line) => /Cannot use .*?: ([^"]*)/.exec(line)?.[1])).toEqual([
      "the private key is unusable or does not match the certificate",
      "it contains a truncated or invalid certificate (0 of 1 can be parsed)",
      "it cannot be read (ENOENT): no such file or directory",
      expect.stringMatching(/^its certificate expired at .*; renew it$/),
      "it has no CERTIFICATE in PEM",
      "it contains a truncated or invalid certificate (1 of 2 can be parsed)",
      "it contains a truncated or invalid certificate (1 of 2 can be parsed)",
      "it must be a regular file",
    ]);
    expect(errors().join("")).toContain("Cannot use");
    expect(errors().join("")).not.toMatch(/BEGIN|AAAA/);
  });
});

async function startProcess(env: Record<string, string>) {
  const files = new Files("process");
  return await deployment.startAuthorityProcess({
    env: { COATCHECK_TLS_CERT: files.certPath, COATCHECK_TLS_KEY: files.keyPath, ...env },
  });
}

/** Tries a handshake with one TLS version, and returns the negotiated version or "refused". */
async function handshake(
  port: number,
  version: NonNullable<ConnectionOptions["minVersion"]>,
): Promise<string> {
  const socket = connect({
    host: "127.0.0.1",
    port,
    ca: ca.cert,
    minVersion: version,
    maxVersion: version,
    ciphers: "DEFAULT:@SECLEVEL=0",
    ALPNProtocols: ["h2"],
  });
  return await new Promise((resolve) => {
    socket.once("secureConnect", () => {
      resolve(String(socket.getProtocol()));
      socket.destroy();
    });
    socket.once("error", () => {
      resolve("refused");
    });
  });
}

/** Returns the issuer's common name of the certificate that the server currently presents. */
async function serverIssuer(port: number): Promise<string> {
  const socket = connect({
    host: "127.0.0.1",
    port,
    key: loginCert.key,
    cert: loginCert.cert,
    rejectUnauthorized: false,
    ALPNProtocols: ["h2"],
  });
  return await new Promise((resolve) => {
    socket.once("secureConnect", () => {
      resolve(String(socket.getPeerCertificate().issuer.CN));
      socket.destroy();
    });
    socket.once("error", () => {
      resolve("nobody");
    });
  });
}

interface Resumption {
  readonly outcome: "handshake" | "resumed" | "refused";
  readonly ticket: Buffer | undefined;
}

/**
 * Connects with a valid client certificate, and tries to resume the TLS `session` if one is given.
 */
async function resume(port: number, session: Buffer | undefined): Promise<Resumption> {
  const socket = connect({
    host: "127.0.0.1",
    port,
    ca: ca.cert,
    key: loginCert.key,
    cert: loginCert.cert,
    maxVersion: "TLSv1.2",
    ALPNProtocols: ["h2"],
    ...(session === undefined ? {} : { session }),
  });
  return await new Promise((resolve) => {
    socket.once("secureConnect", () => {
      resolve({
        outcome: socket.isSessionReused() ? "resumed" : "handshake",
        ticket: socket.getSession(),
      });
      socket.destroy();
    });
    socket.once("error", () => {
      resolve({ outcome: "refused", ticket: undefined });
    });
  });
}
