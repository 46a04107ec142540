import { generateKeyPairSync } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { openIdentity, openRoots, openServiceKey } from "#client/transport/credential-files.ts";
import type { ReloadableFiles } from "#client/transport/reloadable-files.ts";
import { createSessionClient, type SessionClientOptions } from "@coatcheck/client";
import { afterAll, describe, expect, it } from "vitest";

import { newServiceKey } from "../../../kit/deployment/callers.ts";
import { startChild } from "../../../kit/process/child.ts";
import { ShiftedClock } from "../../../kit/time/shifted-clock.ts";
import { type Renewal, RenewedFiles, TestCa } from "../../../kit/tls/certificates.ts";

const ca = new TestCa();
const [first, second] = [ca.issue({ names: "DNS:a" }), ca.issue({ names: "DNS:a" })];
const RSA_KEY = Buffer.from(
  generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({
    type: "pkcs8",
    format: "pem",
  }),
);
afterAll(() => {
  ca.remove();
});

/** Watches files with polls that the test triggers, and collects the warnings. */
function watched(live: ReloadableFiles<unknown>) {
  const warnings: unknown[] = [];
  let next: (() => void) | undefined;
  function setTimer(_: number, run: () => void) {
    next = run;
    return { cancel: () => undefined };
  }
  live.watch({
    clock: { monotonicMs: () => 0, wallMs: () => 0, setTimer },
    logger: { info: () => undefined, warn: (_, fields) => warnings.push(fields?.["why"]) },
  });
  function poll(times = 5): void {
    for (let left = times; left > 0; left -= 1) next?.();
  }
  return { warnings, poll };
}

function identity(renewal: Renewal = "in-place") {
  const files = new RenewedFiles(ca.folder, renewal, { ca: ca.cert, ...first });
  const clock = new ShiftedClock();
  const live = openIdentity(files.certPath, files.keyPath, clock);
  return { files, clock, live, ...watched(live) };
}

describe("the SDK's certificate files", () => {
  it("cause one warning when the loaded certificate expires", () => {
    const { clock, poll, warnings } = identity();
    poll();
    expect(warnings).toEqual([]);

    clock.shiftMs = 2 * 86_400_000;
    poll();

    expect(warnings).toEqual([expect.stringMatching(/tls\.crt expired at/)]);
  });

  it.each(["in-place", "rename", "symlink"] as const)(
    "are reloaded after a renewal by %s",
    (renewal) => {
      const { files, live, poll, warnings } = identity(renewal);

      files.renew(second);
      poll();

      expect(live.current).toEqual({ certificateChain: second.cert, privateKey: second.key });
      expect(warnings).toEqual([]);
    },
  );

  it.each([
    ["a certificate without its key", { cert: second.cert }, "does not match the certificate"],
    ["a key of another type", { key: RSA_KEY }, "does not match the certificate"],
    ["an empty key", { key: Buffer.alloc(0) }, "it has no private key in PEM"],
    ["half a certificate", { cert: second.cert.subarray(0, 200) }, "truncated or invalid"],
    [
      "an expired certificate",
      ca.issue({ names: "DNS:a", days: -1 }),
      "the certificate expired at",
    ],
    ["a missing file", undefined, "the file cannot be read (ENOENT)"],
  ])("keep the last good pair and report %s once", (_, changed, why) => {
    const { files, live, poll, warnings } = identity();

    if (changed === undefined) rmSync(files.keyPath);
    else files.renew(changed);
    poll();

    expect(live.current).toEqual({ certificateChain: first.cert, privateKey: first.key });
    expect(warnings).toEqual([expect.stringContaining(why)]);
    files.renew(second);
    poll();
    expect(live.current.privateKey).toEqual(second.key);
  });

  it("switch to a certificate only once it is valid", () => {
    const { files, live, poll, clock } = identity();
    const early = ca.issueBetween("DNS:a", Date.now() + 3_600_000, Date.now() + 7_200_000);

    files.renew(early);
    poll();
    expect(live.current.privateKey).toEqual(first.key);

    clock.shiftMs = 3_600_000;
    poll(1);
    expect(live.current.privateKey).toEqual(early.key);
  });

  it("are not read while a bundle is still being written", () => {
    const { files } = identity();
    const live = openRoots(files.caPath);
    const { poll } = watched(live);

    files.renew({ ca: first.cert });
    poll(1);
    expect(live.current).toEqual(ca.cert);

    files.renew({ ca: Buffer.concat([first.cert, ca.cert]) });
    poll(2);
    expect(live.current).toEqual(Buffer.concat([first.cert, ca.cert]));
  });

  it.each(["utf8", "utf16le"] as const)("can be indented %s with a byte-order mark", (encoding) => {
    const path = join(ca.folder, encoding);
    writeFileSync(path, `\ufeff${ca.cert.toString().replaceAll("\n", "\r\n  ")}`, encoding);

    expect(openRoots(path).current).toEqual(ca.cert);
  });

  it("are refused in UTF-16 without a byte-order mark, with the file and the fix", () => {
    const path = join(ca.folder, "unmarked");
    writeFileSync(path, ca.cert.toString(), "utf16le");

    expect(() => openRoots(path)).toThrow(
      `(${path}): it is binary, or UTF-16 without a byte-order mark: save it as text in UTF-8`,
    );
  });

  it("are refused if a certificate in UTF-8 was appended to one in UTF-16", () => {
    const path = join(ca.folder, "mixed");
    writeFileSync(
      path,
      Buffer.concat([Buffer.from(`\ufeff${String(ca.cert)}`, "utf16le"), ca.cert]),
    );

    expect(() => openRoots(path)).toThrow("after a part in UTF-16: save it all as UTF-8");
  });

  it("do not keep a process alive", async () => {
    const options = { ...BASE, credentials: identity().files.credentials };
    const path = join(ca.folder, "idle.mjs");
    const sdk = new URL("../../../../client/src/index.ts", import.meta.url).href;
    writeFileSync(
      path,
      `(await import("${sdk}")).createSessionClient(${JSON.stringify(options)});`,
    );

    expect(await startChild(path).exited).toEqual({ code: 0, signal: null });
  });
});

describe("the SDK's service key file", () => {
  it("is reloaded, except while it has no key", () => {
    const [path, old, renewed] = [join(ca.folder, "key"), newServiceKey(), newServiceKey()];
    writeFileSync(path, `${old}\n`);
    const live = openServiceKey(path);
    const { poll, warnings } = watched(live);

    writeFileSync(path, "");
    poll();
    expect([live.current, warnings.length]).toEqual([old, 1]);

    writeFileSync(path, renewed);
    poll();
    expect(live.current).toBe(renewed);
  });
});

const BASE = { target: "127.0.0.1:1", tenantId: "acme", clientName: "test" };

describe("createSessionClient", () => {
  it.each<[Partial<SessionClientOptions>, string]>([
    [{ credentials: { privateKeyFile: first.keyPath } }, "but certificateChainFile is missing"],
    [
      { credentials: { rootCertificates: ca.cert, rootCertificatesFile: ca.path } },
      "Cannot combine",
    ],
    [{ serviceKey: newServiceKey(), serviceKeyFile: ca.path }, "Cannot combine"],
    [
      { credentials: { rootCertificatesFile: ca.folder } },
      `(${ca.folder}): it must be a regular file`,
    ],
    [{ credentials: { rootCertificatesFile: first.keyPath } }, "it has no certificate in PEM"],
    [
      { serviceKeyFile: newServiceKey() },
      "Cannot use serviceKeyFile: the file cannot be read (ENOENT)",
    ],
    [
      {
        credentials: { certificateChainFile: first.certPath, privateKeyFile: first.key.toString() },
      },
      "Cannot use credentials.privateKeyFile: the file cannot be read",
    ],
  ])("names an unusable file option, and no secret (%#)", (options, message) => {
    expect(() => createSessionClient({ ...BASE, ...options })).toThrow(message);
  });
});
