import { createHash, randomBytes } from "node:crypto";

import {
  CallerDirectory,
  type CallerRecord,
} from "#server/configuration/callers/caller-directory.ts";
import { Authentication, type IncomingCall } from "#server/rpc/auth/authentication.ts";
import { Metadata, type ServerUnaryCall } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

const KEY = randomBytes(32).toString("base64url");

function record(overrides: Partial<CallerRecord> = {}): CallerRecord {
  return {
    name: "login",
    roles: ["issuer"],
    tenants: ["acme"],
    uris: [],
    dnsNames: [],
    serviceKeyHashes: [],
    ...overrides,
  };
}

function hashOf(key: string): string {
  return createHash("sha256").update(key).digest("hex");
}

describe("CallerDirectory", () => {
  it("finds a caller by an exact URI or host name in its certificate", () => {
    const directory = new CallerDirectory([
      record({ uris: ["spiffe://example.org/login"], dnsNames: ["login.example"] }),
    ]);

    function findName(uris: string[], dnsNames: string[]): string | undefined {
      return directory.findByPeer({ uris, dnsNames })?.name;
    }
    expect(findName(["spiffe://example.org/login"], [])).toBe("login");
    expect(findName([], ["login.example"])).toBe("login");
    expect(findName(["spiffe://example.org/login"], ["login.example"])).toBe("login");
    expect(findName(["spiffe://example.org/login/x"], [])).toBeUndefined();
    expect(findName([], ["a.login.example"])).toBeUndefined();
    // DNS names and URIs never match each other.
    expect(findName(["login.example"], ["spiffe://example.org/login"])).toBeUndefined();
  });

  it("finds no caller for a certificate that names two callers", () => {
    const directory = new CallerDirectory([
      record({ dnsNames: ["login.example"] }),
      record({ name: "admin", dnsNames: ["admin.example"] }),
    ]);

    const names = { uris: [], dnsNames: ["login.example", "admin.example"] };
    expect(directory.findByPeer(names)).toBeUndefined();
  });

  it("finds a caller by each of its service keys, and not by a similar key", () => {
    const other = randomBytes(32).toString("base64url");
    const directory = new CallerDirectory([
      record({ serviceKeyHashes: [hashOf(KEY), hashOf(other)] }),
    ]);

    expect(directory.findByServiceKey(KEY)?.name).toBe("login");
    expect(directory.findByServiceKey(other)?.name).toBe("login");
    for (const nearMiss of ["", `${KEY}a`, KEY.slice(1), KEY.toUpperCase(), hashOf(KEY)]) {
      expect(directory.findByServiceKey(nearMiss)).toBeUndefined();
    }
  });

  it("rejects a key that is too short to be 32 random bytes, although its hash is configured", () => {
    const short = "k".repeat(42);

    const directory = new CallerDirectory([record({ serviceKeyHashes: [hashOf(short)] })]);

    expect(directory.findByServiceKey(short)).toBeUndefined();
  });
});

describe("Authentication", () => {
  const directory = new CallerDirectory([record({ serviceKeyHashes: [hashOf(KEY)] })]);

  function identify(...authorization: string[]): string {
    const metadata = new Metadata();
    for (const value of authorization) metadata.add("authorization", value);
    type Context = ReturnType<ServerUnaryCall<unknown, unknown>["getAuthContext"]>;
    const call = { metadata, getPath: () => "/x/y", getAuthContext: (): Context => ({}) };
    return new Authentication(() => directory).identify(call).name;
  }

  it("identifies a caller by its bearer key", () => {
    expect(identify(`Bearer ${KEY}`)).toBe("login");
    expect(identify(`bearer ${KEY}`)).toBe("login");
  });

  it.each([[[]], [[KEY]], [[`Basic ${KEY}`]], [[`Bearer ${KEY}`, `Bearer ${KEY}`]]])(
    "rejects a missing, malformed or repeated authorization header (%#)",
    (authorization) => {
      expect(() => identify(...authorization)).toThrow(
        expect.objectContaining({ reason: "CALLER_UNKNOWN" }) as Error,
      );
    },
  );

  describe("with a client certificate", () => {
    const dnsDirectory = new CallerDirectory([record({ dnsNames: ["login.example"] })]);

    /** grpc-js reports the peer's certificate whether or not TLS has verified it. */
    function tlsCall(socket: object | undefined): IncomingCall & { stream: object } {
      return {
        metadata: new Metadata(),
        getPath: () => "/x/y",
        getAuthContext: () =>
          ({ sslPeerCertificate: { subjectaltname: "DNS:login.example" } }) as ReturnType<
            IncomingCall["getAuthContext"]
          >,
        stream: {
          closed: false,
          close: ignore,
          once: ignore,
          session: socket === undefined ? undefined : { socket },
        },
      };
    }

    function wrappedCall(socket: object | undefined): object {
      return Object.assign(tlsCall(socket), { call: tlsCall(socket) });
    }

    it("identifies the caller that a verified certificate names", () => {
      const call = wrappedCall({ authorized: true }) as IncomingCall;

      expect(new Authentication(() => dnsDirectory).identify(call).name).toBe("login");
    });

    it.each([[{ authorized: false }], [{ authorized: undefined }], [{}]])(
      "rejects an unverified certificate, although grpc-js reports it (S-26, INC-10): %j",
      (socket) => {
        const call = wrappedCall(socket) as IncomingCall;

        expect(() => new Authentication(() => dnsDirectory).identify(call)).toThrow(
          expect.objectContaining({ reason: "CALLER_UNKNOWN" }) as Error,
        );
      },
    );

    it("reports a call whose stream was reset as not started, and not as unauthenticated", () => {
      const call = wrappedCall(undefined) as IncomingCall;

      expect(() => new Authentication(() => dnsDirectory).identify(call)).toThrow(
        expect.objectContaining({ reason: "NOT_STARTED" }) as Error,
      );
    });
  });

  it("treats every client as the local caller if no callers are configured", () => {
    const call = {
      metadata: new Metadata(),
      getPath: () => "/x/y",
      getAuthContext: () => ({}),
    };

    expect(new Authentication(() => undefined).identify(call)).toMatchObject({
      name: "local",
      tenants: undefined,
    });
  });
});

function ignore(): void {
  // The tests do not use the stream.
}
