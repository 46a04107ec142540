import { inspect } from "node:util";

import { createSessionClient, type SessionClient } from "@coatcheck/client";
import { beforeEach, describe, expect, it } from "vitest";

import { createTestClient, validationOutcome } from "../../kit/clients/sdk.ts";
import {
  callersSection,
  hashOfKey,
  keyedCaller,
  newServiceKey,
} from "../../kit/deployment/callers.ts";
import type { Instance } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";

// Tests how the SDK authenticates: with a service key (S-49) or a client certificate (S-26).

const service = keyedCaller("service", ["issuer", "validator", "revoker"], ["acme"]);

let authority: Instance;

beforeEach(async () => {
  authority = await deployment.startAuthority({ configuration: callersSection([service]) });
});

function clientWith(serviceKey: string | (() => string)): SessionClient {
  return deployment.sdk(authority, { serviceKey });
}

/** Reconfigures the authority to accept exactly these service keys for the caller. */
function accept(...keys: string[]): void {
  const section = callersSection([service]) as { callers: { service_key_hashes: string[] }[] };
  for (const caller of section.callers) caller.service_key_hashes = keys.map(hashOfKey);
  authority.reconfigure(section);
}

describe("the SDK's service key", () => {
  it("can be rotated while the service runs, without a failed call", async () => {
    const successor = newServiceKey();
    let current = service.key;
    const client = clientWith(() => current);
    const { token } = await client.create({ subject: "alice" });

    accept(current, successor);
    expect((await client.list("alice")).sessions).toHaveLength(1);
    current = successor;
    expect((await client.list("alice")).sessions).toHaveLength(1);
    accept(successor);
    expect((await client.list("alice")).sessions).toHaveLength(1);

    await client.ready();
    expect(await validationOutcome(client, token.reveal())).toBe("valid");
  });

  it.each([
    ["is unknown", () => newServiceKey()],
    ["contains a line break", () => "x\r\nauthorization: Bearer y"],
    ["is returned as a promise", () => Promise.resolve(service.key) as never],
    [
      "is returned as a rejected promise",
      () => Promise.reject(new Error("the vault is sealed")) as never,
    ],
    [
      "comes from a function that throws",
      () => {
        throw new Error("the vault is sealed");
      },
    ],
  ])("that %s makes validation return unavailable, not invalid", async (_, key) => {
    const { token } = await clientWith(service.key).create({ subject: "alice" });

    expect(await validationOutcome(clientWith(key), token.reveal())).toBe("unavailable");
  });

  it.each(["", "short", `${"k".repeat(43)}\nk`, "k".repeat(129), `${"k".repeat(42)}é`])(
    "is rejected if it is %j, with an error that gives its size but not its content",
    (serviceKey) => {
      let message = "";
      try {
        deployment.sdk(authority, { serviceKey });
      } catch (error) {
        message = error instanceof TypeError ? error.message : "another error";
      }

      const found =
        serviceKey === ""
          ? "an empty string"
          : `a string of ${Buffer.byteLength(serviceKey)} bytes`;
      expect(message).toBe(
        "Invalid serviceKey: expected 43 to 128 printable ASCII characters without spaces, " +
          `or a synchronous function that returns them; received ${found}`,
      );
    },
  );

  it.each([
    ["a line feed", "", "\n"],
    ["a byte-order mark and CRLF", "\ufeff", "\r\n"],
    ["spaces and a tab", "  ", " \t"],
  ])("is trimmed of %s, as a string and as the result of a function", async (_, before, after) => {
    const read = before + service.key + after;

    for (const client of [clientWith(read), clientWith(() => read)]) {
      expect((await client.create({ subject: "alice" })).session.subject).toBe("alice");
    }
  });

  it.each<[string, (key: string) => string]>([
    ["returns two lines", (key) => `${key}\n${key}`],
    ["returns a character outside ASCII", (key) => `${key}é`],
    ["returns a Buffer", (key) => Buffer.from(key) as never],
    [
      "throws",
      (key) => {
        throw new Error(key);
      },
    ],
  ])(
    "never appears in errors or logs if the serviceKey function %s, and the error names that function",
    async (_, read) => {
      const key = service.key;
      const logged: unknown[] = [];
      function log(...line: unknown[]): void {
        logged.push(line);
      }
      await using client = createTestClient(authority.address, {
        serviceKey: () => read(key),
        logger: { info: log, warn: log },
      });

      const errors = await Promise.all(
        [client.create({ subject: "alice" }), client.ready()].map((call) =>
          call.catch((error: unknown) => error),
        ),
      );

      for (const error of errors) {
        expect(error).toMatchObject({ reason: "caller-unknown", applied: "no" });
        expect(String(error)).toContain("the serviceKey function threw or did not return a string");
      }
      expect(inspect([errors, logged], { depth: null, showHidden: true })).not.toContain(key);
    },
  );

  it("does not appear in client.status() or in the client's JSON (S-46)", async () => {
    const key = service.key;
    const client = clientWith(key);
    await client.create({ subject: "alice" });

    expect(JSON.stringify(client.status())).not.toContain(key);
    expect(JSON.stringify(client)).not.toContain(key);
  });
});

describe("the SDK's client certificate", () => {
  it("makes createSessionClient throw if only the certificate or only the private key is given", () => {
    const ca = deployment.certificateAuthority();
    const identity = ca.issue({ names: "DNS:service.example" });

    for (const half of [{ privateKey: identity.key }, { certificateChain: identity.cert }]) {
      expect(() =>
        createSessionClient({
          target: authority.address,
          tenantId: "acme",
          clientName: "test",
          credentials: { rootCertificates: ca.cert, ...half },
        }),
      ).toThrow();
    }
  });
});
