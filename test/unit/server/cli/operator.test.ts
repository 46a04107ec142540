import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { toCommandError } from "#server/cli/common/call-error.ts";
import { exitCodeOf } from "#server/cli/common/exit.ts";
import { createPrinter } from "#server/cli/common/print.ts";
import { runCommandLine } from "#server/cli/program.ts";
import { CONNECTION_FAILURES } from "@coatcheck/proto/internal/connection-failure";
import { Metadata, type ServiceError, status } from "@grpc/grpc-js";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { testFolder } from "../../../kit/process/test-folder.ts";
import { TestCa } from "../../../kit/tls/certificates.ts";

let stdout = "";
let stderr = "";

beforeEach(() => {
  stdout = "";
  stderr = "";
  vi.spyOn(console, "log").mockImplementation((text: string) => {
    stdout += `${text}\n`;
  });
  vi.spyOn(process.stderr, "write").mockImplementation((text) => {
    stderr += String(text);
    return true;
  });
});

afterEach(() => {
  vi.restoreAllMocks();
});

function unavailable(details: string): ServiceError {
  const fields = { code: status.UNAVAILABLE, details, metadata: new Metadata() };
  return Object.assign(new Error("failed"), fields);
}

describe("the exit code of a failed call", () => {
  it.each([
    [status.UNAVAILABLE, 3],
    [status.DEADLINE_EXCEEDED, 3],
    [status.INVALID_ARGUMENT, 2],
    [status.NOT_FOUND, 1],
    [status.PERMISSION_DENIED, 1],
    [status.UNAUTHENTICATED, 1],
    [status.RESOURCE_EXHAUSTED, 1],
    [status.INTERNAL, 1],
  ])("for gRPC status %s is %s", (code, exitCode) => {
    expect(exitCodeOf(code)).toBe(exitCode);
  });
});

describe("the error message of a failed call", () => {
  it.each([
    [
      "No connection established. Last error: Error: connect ECONNREFUSED 127.0.0.1:1. Resolution note: ",
      `UNAVAILABLE connection-refused: ${CONNECTION_FAILURES["connection-refused"]} (--target a:1)`,
    ],
    [
      "No connection established. Last error: Error: 80:error:0A00010B:SSL routines:ssl3_get_record:" +
        "wrong version number:../deps/ssl3_record.c:350:\n. Resolution note: ",
      `UNAVAILABLE not-tls: ${CONNECTION_FAILURES["not-tls"]} (--target a:1)`,
    ],
    [
      "No connection established. Last error: Error: tlsv13 alert certificate required: SSL alert number 116",
      "UNAVAILABLE client-certificate-required: the authority requires a client certificate (--target a:1); pass --cert and --key",
    ],
    ["The store is\r\n away", "UNAVAILABLE: The store is away"],
  ])("is one line: %j", (details, message) => {
    expect(toCommandError(unavailable(details), "a:1").message).toBe(message);
  });

  it("omits credentials that were passed in --target by mistake", async () => {
    const target = "redis://ops:hunter2@db.example:6379";
    const { message } = toCommandError(unavailable("Name resolution failed"), target);

    expect(await runCommandLine(["--target", target, "stats"])).toBe(2);
    for (const text of [message, stderr]) {
      expect(text).toContain(" [redacted]@db.example:6379");
      expect(text).not.toContain("hunter2");
    }
  });
});

describe("a connection without TLS", () => {
  it.each([
    ...["authority.example:1", "localhost.example:1", "10.0.0.1:1", "dns:///10.0.0.1:1"],
    "ipv4:127.0.0.1:1,10.0.0.1:1",
  ])("is refused for %s without --plaintext", async (target) => {
    expect(await runCommandLine(["--target", target, "stats"])).toBe(2);
    expect(stderr).toBe(
      `Refusing to connect to ${target} without TLS, because it is not a loopback address. ` +
        "Pass --tls or --ca to use TLS, or --plaintext to connect without encryption.\n",
    );
  });

  it.each(["127.0.0.1:1", "[::1]:1", "dns:///127.0.0.1:1", "ipv4:127.0.0.1:1,127.0.0.1:2"])(
    "is allowed for the loopback target %s",
    async (target) => {
      expect(await runCommandLine(["--target", target, "stats"])).toBe(3);
    },
  );
});

describe("a usage error", () => {
  let folder = "";

  beforeEach(() => {
    folder = testFolder();
  });

  function fileWith(name: string, text: string): string {
    const path = join(folder, name);
    writeFileSync(path, text);
    return path;
  }

  it("is reported for a --ca file without a certificate", async () => {
    const ca = fileWith("ca.pem", "the wrong file");

    expect(await runCommandLine(["--ca", ca, "stats"])).toBe(2);
    expect(stderr).toBe(`Cannot use ${ca}: it has no CERTIFICATE in PEM\n`);
  });

  it("is reported for an invalid --key file, without its content", async () => {
    const authority = new TestCa();
    const { certPath } = authority.issue({ names: "DNS:localhost" });
    const secret = "c2VjcmV0IHNlY3JldA==";
    const key = fileWith("key.pem", `-----BEGIN PRIVATE KEY-----\n${secret}\n-----END`);

    expect(await runCommandLine(["--cert", certPath, "--key", key, "stats"])).toBe(2);
    expect(stderr).toBe(
      `Cannot use ${certPath} with ${key}: the private key is unusable or does not match the certificate\n`,
    );
    authority.remove();
  });

  it.each([
    ["--instances", "0"],
    ["--instances", "33"],
    ["--interval", "99ms"],
    ["--metrics", "nowhere"],
    ["--tenant", ""],
  ])("is reported for a probe with %s %j", async (...option) => {
    expect(await runCommandLine(["probe", "--rounds", "1", ...option])).toBe(2);
    expect(stderr).not.toBe("");
  });

  it.each([
    ["--cert", "--key"],
    ["--key", "--cert"],
  ])("is reported for %s without %s", async (option, missing) => {
    expect(await runCommandLine([option, "some.pem", "stats"])).toBe(2);
    expect(stderr).toBe(
      `${option} requires ${missing}. Pass both or neither. Their variables are COATCHECK_CERT and COATCHECK_CERT_KEY.\n`,
    );
  });

  it("quotes an invalid --limit of watch", async () => {
    expect(await runCommandLine(["--target", "127.0.0.1:1", "watch", "--limit", "few"])).toBe(2);
    expect(stderr).toBe('--limit must be a number of at least 1, but it is "few".\n');
  });

  it("is reported for incident set without a restriction", async () => {
    expect(await runCommandLine(["incident", "set", "--lasts", "30m"])).toBe(2);
    expect(stderr).toBe(
      "Incident mode needs at least one of --max-staleness, --stop-caching and --stop-creating. " +
        'To turn it off, run "coatcheck incident end".\n',
    );
  });
});

describe("an option that is an instant", () => {
  it.each([
    ["yesterday", "is not a date"],
    ["5", "is not a date"],
    ["0", "is not a date"],
    ["2026", "is not a date"],
    ["1969-01-01T00:00:00Z", "is before 1970"],
    ["2026-02-30", "names a day that does not exist"],
    ["04.01.2025 09:30", "is ambiguous"],
  ])("refuses %j", async (instant, cause) => {
    expect(await runCommandLine(["audit", "--since", instant])).toBe(2);
    expect(await runCommandLine(["sessions", "find", "--created-before", instant])).toBe(2);
    expect(stderr.split(`is invalid. It ${cause}`)).toHaveLength(3);
  });

  it.each(["5m", "5m ago", "5 minutes ago", "1h30m"])("accepts %j", async (since) => {
    // Nothing listens on this port, so exit code 3 shows that the option was accepted.
    expect(await runCommandLine(["--target", "127.0.0.1:1", "audit", "--since", since])).toBe(3);
  });
});

describe("config check", () => {
  let folder = "";

  beforeEach(() => {
    folder = testFolder();
  });

  async function check(text: string, ...options: readonly string[]): Promise<number> {
    const path = join(folder, "coatcheck.yaml");
    writeFileSync(path, text);
    return await runCommandLine(["--json", "config", "check", path, ...options]);
  }

  const CALLERS = `callers:
  - name: edge
    roles: [validator]
    tenants: [acm]
    dns_names: [edge.internal]
`;

  it("counts the entries of a valid file", async () => {
    expect(await check(CALLERS)).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({ policies: 0, tenants: 0, callers: 1, doubts: [] });
  });

  it("reports an invalid setting and exits with 1", async () => {
    expect(await check("limits: { creates_per_tenant_max: many }")).toBe(1);
    expect(stderr).toMatch(/^Cannot use .*coatcheck\.yaml: limits\.creates_per_tenant_max/);
  });

  it("warns about a caller's tenant that is missing from the tenants section", async () => {
    const text = `${CALLERS}tenants: [{ id: acme, max_live_sessions: 10 }]\n`;
    const warning =
      'callers[0].tenants has "acm", which is not listed in the tenants section; check its spelling';

    expect(await check(text)).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({ doubts: [warning] });
    expect(await check(text, "--strict")).toBe(1);
    expect(stderr).toMatch(/coatcheck\.yaml failed, because --strict .* \(found 1\)/);
  });

  it("warns if a tenant allows anonymous sessions but not the policy they get at login", async () => {
    function tenant(policies: string): string {
      return `tenants: [{ id: acme, policies: [${policies}] }]`;
    }

    expect(await check(tenant("anonymous, web"))).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({
      doubts: [
        expect.stringContaining(
          'tenants[0].policies allows "anonymous" but not its login_policy "default"',
        ),
      ],
    });
    stdout = "";
    const text = `policies: { anonymous: { login_policy: web } }\n${tenant("anonymous, web")}`;
    expect(await check(text)).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({ doubts: [] });
  });

  it.each(["", " \n", "# callers: []\n"])(
    "fails the empty file %j only with --strict",
    async (text) => {
      expect(await check(text)).toBe(0);
      expect(await check(text, "--strict")).toBe(1);
    },
  );

  it("reports what a policy inherits from a built-in policy, and passes even with --strict", async () => {
    expect(await check("policies: { banking: {} }", "--strict")).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({ notices: [expect.stringContaining("min_aal: 2")] });
  });

  it("points out that a star inside a list of tenants is not a wildcard", async () => {
    expect(await check(CALLERS.replace("[acm]", `["*"]`), "--strict")).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({
      notices: [expect.stringContaining(`tenants: "*"`)],
    });
  });

  it("reports a missing file", async () => {
    expect(await runCommandLine(["config", "check", join(folder, "missing.yaml")])).toBe(1);
    expect(stderr).toContain("missing.yaml: it ");
  });
});

describe("the CLI's table output", () => {
  const table = createPrinter(false);

  it("shows no escape sequence and no line break that a caller wrote (S-45)", () => {
    table.list(["who"], [{ who: "\u001b[2J\u009b31mme\r\nroot" }]);
    table.one({ who: ["\u001b]0;title\u0007"] });
    table.line({}, "\u001b[31mred \u202edloc");

    expect(stdout).toBe(
      "WHO\n\u00b7[2J\u00b731mme\u00b7\u00b7root\nwho  \u00b7]0;title\u00b7\n\u00b7[31mred \u00b7dloc\n",
    );
  });

  it("shows times in whole seconds, a dash for an empty cell, and none for an empty list", () => {
    table.list(["at", "what"], [{ at: "2026-11-21T06:58:23.781Z", what: "" }]);
    table.list(["at"], []);

    expect(stdout).toBe("AT                    WHAT\n2026-11-21 06:58:23Z  -\nnone\n");
  });

  it("omits the empty fields of a single record", () => {
    table.one({ aal: 0, amr: [], note: "", gone: undefined, live: false });

    expect(stdout).toBe("aal   0\nlive  no\n");
  });
});

describe("the CLI's JSON output", () => {
  it("keeps every key and value, and escapes control characters", () => {
    createPrinter(true).list(["at"], [{ at: "2026-11-21T06:58:23.781Z", who: "\u001b[2J" }]);

    expect(JSON.parse(stdout)).toEqual([{ at: "2026-11-21T06:58:23.781Z", who: "\u001b[2J" }]);
    expect(stdout).not.toContain("\u001b");
  });
});
