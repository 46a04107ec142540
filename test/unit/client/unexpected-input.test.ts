import { inspect } from "node:util";

import { InvalidArgumentError } from "#client/base/invalid-argument.ts";
import { Token } from "#client/base/token.ts";
import {
  CREATE,
  EXCHANGE,
  REVOKE_IMPORTED,
  GET,
  IMPORT,
  LIST,
  LOOKUP,
  RECOVER,
  REVOKE,
  REVOKE_PROVIDER,
  REVOKE_SUBJECT,
  REVOKE_TENANT,
  ROTATE,
  TARGET,
  UPDATE,
} from "#client/mutations/mutation-schemas.ts";
import { CLIENT } from "#client/options/client-options.ts";
import { createSessionClient, type SessionClient } from "#client/session-client.ts";
import { DELEGATE } from "#client/validation/delegator.ts";
import { VALIDATE } from "#client/validation/validate-options.ts";
import { ON_REVOKED, WATCH } from "#client/watch/watchers.ts";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import {
  batch,
  createHarness,
  ended,
  RECOVERY_TOKEN,
  SESSION_ID,
  TOKEN,
  validReply,
} from "./support/client-harness.ts";
import { fakeToken } from "./support/fake-token.ts";
import { authorityError, FakeTransport } from "./support/fake-transport.ts";
import { session } from "./support/fixtures.ts";

/*
 * Calls every public SDK function with many kinds of unexpected values in each argument and option.
 * The options come from the tables that the SDK validates against at run time, so a new option is
 * covered automatically. The functions come from the client's type, so a new function does not
 * compile until it has a row here.
 *
 * Each call must return a result or throw one of the SDK's own error classes. A secret that was
 * passed in must not appear in the result, the error, the log or the client's status.
 */

/**
 * A well-formed token to pass where no token belongs. It differs from the token that the client has
 * cached.
 */
const { token: SECRET } = fakeToken(7);

/** The values to try. Most are invalid for every option, and a few are valid for some. */
const UNEXPECTED_VALUES: Readonly<Record<string, () => unknown>> = {
  undefined: () => undefined,
  null: () => null,
  "an empty text": () => "",
  "a text": () => "insecure",
  "a live token": () => SECRET,
  "a Token": () => new Token(SECRET),
  "a list with a token": () => [SECRET, SECRET],
  "an object with a token": () => ({ [SECRET]: SECRET, sessionId: SECRET }),
  "a function": () => () => SECRET,
  zero: () => 0,
  "a fraction": () => 1.5,
  "a negative number": () => -1,
  "not a number": () => Number.NaN,
  infinity: () => Number.POSITIVE_INFINITY,
  "a huge number": () => 1e300,
  true: () => true,
  false: () => false,
  "a big integer": () => 10n ** 30n,
  "a symbol": () => Symbol(SECRET),
  "an empty list": () => [],
  "a list without end": () => new Array<unknown>(2 ** 32 - 1),
  "an empty object": () => ({}),
  "an object without a prototype": () =>
    Object.assign(Object.create(null) as object, { a: SECRET }),
  "a map": () => new Map([["role", SECRET]]),
  "a set": () => new Set([SECRET]),
  "a date": () => new Date(0),
  "an invalid date": () => new Date(Number.NaN),
  "a promise": () => Promise.resolve(SECRET),
  "an error": () => new Error(SECRET),
  "boxed text": () => Object(SECRET) as unknown,
  "bytes of a token": () => Buffer.from(SECRET),
  "an object that cannot be text": () => ({
    toString: (): never => {
      throw new Error(SECRET);
    },
    toJSON: (): never => {
      throw new Error(SECRET);
    },
    [Symbol.toPrimitive]: (): never => {
      throw new Error(SECRET);
    },
  }),
  "an object that cannot be read": () => ({
    get subject(): never {
      throw new Error(SECRET);
    },
    get token(): never {
      throw new Error(SECRET);
    },
  }),
  "a proxy that throws": () => hostile({}),
  "a list that throws": () => hostile([]),
  "a function that throws": () => hostile(() => undefined),
  "a token that throws": () => hostile(new Token(SECRET)),
  "a very long text": () => "x".repeat(1_000_000),
  "a text that is half a character": () => "\ud800",
};

/** Wraps a value in a proxy that throws on every access. */
function hostile(value: object): unknown {
  const traps = Object.fromEntries(
    Object.getOwnPropertyNames(Reflect).map((trap) => [
      trap,
      () => {
        throw new Error(SECRET);
      },
    ]),
  );
  return new Proxy(value, traps);
}

type Call = (client: SessionClient, value: unknown) => unknown;

/**
 * Builds one call that passes a value as the whole options object, and one call for each option in
 * `shape`.
 */
function callsFor(
  shape: object,
  call: (client: SessionClient, options: unknown) => unknown,
  required: object = {},
): Record<string, Call> {
  const calls: Record<string, Call> = { options: call };
  for (const option of Object.keys(shape)) {
    calls[option] = (client, value) => call(client, { ...required, [option]: value });
  }
  return calls;
}

// Casts a value so that it can be passed regardless of the declared type, as in plain JavaScript.
function untyped(value: unknown): never {
  return value as never;
}

const LOGOUT = { issuer: "https://id.example", clientId: "shop", subject: "a", issuedAtMs: 1 };

/** For each function of the client, one call per argument or option that can receive a value. */
const FUNCTIONS: Record<keyof SessionClient, Record<string, Call>> = {
  validate: {
    token: (client, value) => client.validate(untyped(value)),
    ...callsFor(VALIDATE, (client, options) => client.validate(TOKEN, untyped(options))),
    "binding.userAgent": (client, value) =>
      client.validate(TOKEN, untyped({ binding: { userAgent: value } })),
    "requirements.minAal": (client, value) =>
      client.validate(TOKEN, untyped({ requirements: { minAal: value } })),
  },
  peek: {
    token: (client, value) => client.peek(untyped(value)),
    ...callsFor(VALIDATE, (client, options) => client.peek(TOKEN, untyped(options))),
  },
  create: {
    ...callsFor(CREATE, (client, options) => client.create(untyped(options)), { subject: "alice" }),
    "device.id": (client, value) => client.create(untyped({ subject: "a", device: { id: value } })),
    "device.name": (client, value) =>
      client.create(untyped({ subject: "a", device: { name: value } })),
    "attributes.role": (client, value) =>
      client.create(untyped({ subject: "a", attributes: { role: value } })),
  },
  get: {
    sessionId: (client, value) => client.get(untyped(value)),
    ...callsFor(GET, (client, options) => client.get(SESSION_ID, untyped(options))),
  },
  getPrivate: {
    sessionId: (client, value) => client.getPrivate(untyped(value)),
    ...callsFor(GET, (client, options) => client.getPrivate(SESSION_ID, untyped(options))),
  },
  importSession: {
    foreignId: (client, value) => client.importSession(untyped(value)),
    ...callsFor(IMPORT, (client, options) => client.importSession("old", untyped(options))),
  },
  revokeProviderSessions: {
    ...callsFor(REVOKE_PROVIDER, (client, options) =>
      client.revokeProviderSessions(LOGOUT, untyped(options)),
    ),
    logout: (client, value) => client.revokeProviderSessions(untyped(value)),
    "logout.subject": (client, value) =>
      client.revokeProviderSessions(untyped({ ...LOGOUT, subject: value })),
  },
  history: {
    sessionId: (client, value) => client.history(untyped(value)),
    ...callsFor(GET, (client, options) => client.history(SESSION_ID, untyped(options))),
  },
  list: {
    subject: (client, value) => client.list(untyped(value)),
    ...callsFor(LIST, (client, options) => client.list("alice", untyped(options))),
  },
  lookup: {
    label: (client, value) => client.lookup(untyped(value)),
    ...callsFor(LOOKUP, (client, options) => client.lookup("label", untyped(options))),
  },
  update: {
    sessionId: (client, value) => client.update(untyped(value), {}),
    ...callsFor(UPDATE, (client, options) => client.update(SESSION_ID, untyped(options))),
  },
  rotate: {
    token: (client, value) => client.rotate(untyped(value), { trigger: "login" }),
    ...callsFor(ROTATE, (client, options) => client.rotate(TOKEN, untyped(options)), {
      trigger: "login",
    }),
  },
  exchange: {
    foreignId: (client, value) => client.exchange(untyped(value)),
    ...callsFor(EXCHANGE, (client, options) => client.exchange("old", untyped(options))),
  },
  revokeImported: {
    foreignId: (client, value) => client.revokeImported(untyped(value)),
    ...callsFor(REVOKE_IMPORTED, (client, options) =>
      client.revokeImported("old", untyped(options)),
    ),
  },
  delegate: {
    token: (client, value) => client.delegate(untyped(value), { audience: ["orders"] }),
    ...callsFor(DELEGATE, (client, options) => client.delegate("", untyped(options))),
  },
  recover: {
    token: (client, value) => client.recover(untyped(value)),
    ...callsFor(RECOVER, (client, options) => client.recover(RECOVERY_TOKEN, untyped(options))),
  },
  revoke: {
    ...callsFor(TARGET, (client, target) => client.revoke(untyped(target))),
    target: (client, value) => client.revoke(untyped(value)),
    ...callsFor(REVOKE, (client, options) => client.revoke({ token: TOKEN }, untyped(options))),
  },
  revokeSubject: {
    subject: (client, value) => client.revokeSubject(untyped(value)),
    ...callsFor(REVOKE_SUBJECT, (client, options) =>
      client.revokeSubject("alice", untyped(options)),
    ),
  },
  revokeTenant: callsFor(REVOKE_TENANT, (client, options) => client.revokeTenant(untyped(options))),
  follow: {
    token: (client, value) => {
      const follow = client.follow(untyped(value));
      follow.close();
      return follow.signal.reason as unknown;
    },
  },
  ready: callsFor({ signal: true }, (client, options) => client.ready(untyped(options))),
  watch: callsFor(WATCH, (client, options) => client.watch(untyped(options))),
  onRevoked: {
    listener: (client, value) => client.onRevoked(untyped(value)),
    ...callsFor(ON_REVOKED, (client, options) =>
      client.onRevoked(() => undefined, untyped(options)),
    ),
  },
  onEnded: { listener: (client, value) => client.onEnded(untyped(value)) },
  tenant: { tenantId: (client, value) => client.tenant(untyped(value)) },
  validateAnyTenant: { token: (client, value) => client.validateAnyTenant(untyped(value)) },
  status: { nothing: (client) => client.status() },
  close: { nothing: (client) => client.close() },
  [Symbol.asyncDispose]: { nothing: (client) => client[Symbol.asyncDispose]() },
};

const ROWS = Object.entries(FUNCTIONS).flatMap(([name, calls]) =>
  Object.entries(calls).map(([place, call]) => ({ name, place, call })),
);

/** Renders a value in every form in which a log line or an error report could show it. */
function shown(value: unknown): string {
  const parts = [inspect(value, { depth: 8, showHidden: true, maxStringLength: null })];
  try {
    parts.push(String(value), JSON.stringify(value));
  } catch {
    // Ignore a value that cannot be converted to a string, because it reveals nothing that way.
  }
  if (value instanceof Error) parts.push(value.message, value.stack ?? "", shown(value.cause));
  return parts.join("\n");
}

/** True if the string contains the secret's random part or a prefix of it, as text or in hex. */
function holdsSecret(text: string): boolean {
  const random = SECRET.slice(28, 71);
  return [random, random.slice(0, 16), Buffer.from(random).toString("hex").slice(0, 32)].some(
    (part) => text.includes(part),
  );
}

describe("unexpected input to the SDK", () => {
  let harness: Awaited<ReturnType<typeof createHarness>>;
  let logged: unknown[] = [];

  beforeEach(async () => {
    logged = [];
    function note(...args: unknown[]): void {
      logged.push(args);
    }
    harness = await createHarness({ logger: { info: note, warn: note } });
    const { transport } = harness;
    const stored = session({ sessionId: SESSION_ID });
    await harness.warm();
    transport.storedSession = stored;
    transport.updateReply = authorityError("unreachable");
  });

  afterEach(async () => {
    await harness.client.close();
  });

  it.each(ROWS)(
    "passed to $name as $place gives a result or an SDK error, and leaks no secret",
    async (row) => {
      for (const [kind, value] of Object.entries(UNEXPECTED_VALUES)) {
        const result = await outcomeOf(row.call, value());
        const place = `${kind}: ${shown(result).slice(0, 300)}`;

        if (result instanceof Error) {
          expect(["InvalidArgumentError", "SessionAuthorityError"], place).toContain(result.name);
          expect(result.stack, place).not.toContain("Error: Cannot read properties");
        }
        expect(holdsSecret(shown(result)), place).toBe(false);
        expect(holdsSecret(shown(logged)), place).toBe(false);
        expect(holdsSecret(shown(harness.client.status())), place).toBe(false);
      }
    },
  );

  /**
   * Returns a call's result or error. Responds to pending validations so that the call can finish.
   */
  async function outcomeOf(call: Call, value: unknown): Promise<unknown> {
    try {
      const running = Promise.resolve(call(harness.client, value));
      const answered = running.catch((thrown: unknown) => thrown);
      // The SDK retries a response that is about another session, up to three attempts in total.
      for (let turns = 0; turns < 4; turns += 1) {
        for (const { reply } of harness.transport.validations) reply.resolve(validReply());
        await harness.clock.advanceAsync(0);
      }
      return await answered;
    } catch (thrown) {
      return thrown;
    }
  }

  it.each([undefined, null, ""])(
    "gives the outcome no-token if the token is %j",
    async (nothing) => {
      const none = { kind: "invalid", outcome: "no-token" };

      expect(await harness.client.validate(nothing)).toEqual(none);
      expect(harness.client.peek(nothing)).toEqual(none);
      expect(harness.client.follow(nothing).signal.reason).toEqual(none);
    },
  );

  const notMalformed = ["undefined", "null", "an empty text", "a live token", "a Token"];

  it.each(Object.keys(UNEXPECTED_VALUES).filter((kind) => !notMalformed.includes(kind)))(
    "in place of a token never throws, and is malformed: %s",
    async (kind) => {
      const value = UNEXPECTED_VALUES[kind]?.() as never;
      const malformed = { kind: "invalid", outcome: "malformed" };
      const before = harness.transport.validations.length;

      expect(await harness.client.validate(value)).toEqual(malformed);
      expect(harness.client.peek(value)).toEqual(malformed);
      expect(harness.client.follow(value).signal.reason).toEqual(malformed);
      expect(harness.transport.validations.length).toBe(before);
    },
  );

  it("is rejected with the option's name before anything is sent", async () => {
    const { client, transport } = harness;
    const refused: [string, () => Promise<unknown>][] = [
      ["target", () => client.revoke(untyped(SECRET))],
      ["target", () => client.revoke(untyped({}))],
      ["target", () => client.revoke(untyped({ token: TOKEN, sessionId: SESSION_ID }))],
      ["target.token", () => client.revoke(untyped({ token: null }))],
      ["options", () => client.create(untyped(null))],
      ["options", () => client.rotate(TOKEN, untyped(undefined))],
      ["trigger", () => client.rotate(TOKEN, untyped({}))],
      ["audienceClientIds", () => client.validate(TOKEN, untyped({ audienceClientIds: "web" }))],
      ["reason", () => client.revoke({ token: TOKEN }, untyped({ reason: "logout" }))],
      ["reason", () => client.revoke({ token: TOKEN }, untyped({ reason: "toString" }))],
      ["aal", () => client.create(untyped({ subject: "a", aal: 1.5 }))],
      ["authenticatedAtMs", () => client.create(untyped({ subject: "a", authenticatedAtMs: NaN }))],
      [
        "attributes",
        () => client.create(untyped({ subject: "a", attributes: new Map([[1, "a"]]) })),
      ],
      ["subject", () => client.revokeSubject(untyped({}))],
      ["subject", () => client.revokeSubject("")],
      ["subject", () => client.list(untyped(undefined))],
      ["clientID", () => client.create(untyped({ subject: "a", clientID: "web" }))],
      ["toString", () => client.create(untyped({ subject: "a", toString: "x" }))],
      ["remove", () => client.update(SESSION_ID, { remove: new Array<string>(257).fill("a") })],
      [
        "device.userAgents",
        () => client.create(untyped({ subject: "a", device: { userAgents: "" } })),
      ],
      ["an unknown option of …", () => client.create(untyped({ subject: "a", [SECRET]: 1 }))],
    ];
    for (const [option, call] of refused) {
      const thrown: unknown = await call().catch((error: unknown) => error);
      expect(thrown, option).toBeInstanceOf(InvalidArgumentError);
      expect(thrown, option).toBeInstanceOf(TypeError);
      expect(thrown).toMatchObject({ option, code: "COATCHECK_INVALID_ARGUMENT" });
      expect((thrown as Error).message).toMatch(
        /^(Invalid [\w.]+: expected .+|Unknown option ".+\. Valid options: .+)$/,
      );
    }
    expect([transport.creates, transport.revokes, transport.validations.length]).toEqual([
      [],
      [],
      1,
    ]);
  });

  it.each([
    [{ aal: 4 }, "Invalid aal: expected an integer from 0 to 3; received 4"],
    [
      { aal: SECRET },
      "Invalid aal: expected an integer from 0 to 3; received a string of 77 bytes",
    ],
    [{ policy: 123_456 }, "Invalid policy: expected a string; received a number"],
    [{ subject: "" }, "Invalid subject: expected a non-empty string; received an empty string"],
    [
      { notAfterMs: -1 },
      "Invalid notAfterMs: expected a time in milliseconds since the Unix epoch; received -1",
    ],
    [
      { amr: new Array<string>(17).fill("pwd") },
      "Invalid amr: expected an array of 0 to 16 strings; received an array of 17 items",
    ],
    [
      { amr: ["pwd", null] },
      "Invalid amr: expected an array of 0 to 16 strings; the item at index 1 is null",
    ],
    [
      { attributes: { pin: 1234 } },
      "Invalid attributes: expected a plain object or a Map whose values are strings; one value is a number",
    ],
    [
      { attributes: new Map([[1, "a"]]) },
      "Invalid attributes: expected a plain object or a Map whose values are strings; one key is a number",
    ],
    [
      { subject: "a", anonymous: true },
      "Cannot combine subject and `anonymous: true`. Pass only one of them",
    ],
    [
      { device: { ip: "" } },
      'Unknown option "device.ip". Valid options: id, name, ipAddress, userAgent',
    ],
    [
      { device: { [SECRET]: "" } },
      'Unknown option "device.…" (its name has 77 characters and is hidden because it may be a secret). ' +
        "Valid options: id, name, ipAddress, userAgent",
    ],
  ])(
    "is described by its type, size or number in the message and the stack: %#",
    async (options, message) => {
      const thrown: unknown = await harness.client
        .create(untyped(options))
        .catch((error: unknown) => error);

      expect(thrown).toMatchObject({ message, stack: expect.stringContaining(message) as string });
    },
  );

  it("is rejected if ignoring an undefined or empty option would drop a restriction", async () => {
    const { client, transport } = harness;
    const missing: [string, () => Promise<unknown>][] = [
      ["deviceId", () => client.revokeSubject("ada", untyped({ deviceId: undefined }))],
      ["deviceId", () => client.revokeSubject("ada", { deviceId: "" })],
      [
        "bindSubject",
        () => client.rotate(TOKEN, untyped({ trigger: "login", bindSubject: undefined })),
      ],
      ["bindSubject", () => client.rotate(TOKEN, { trigger: "login", bindSubject: "" })],
      ["notAfterMs", () => client.create(untyped({ subject: "ada", notAfterMs: undefined }))],
      ["notAfterMs", () => client.create({ subject: "ada", notAfterMs: NaN })],
      [
        "idleTimeoutMs",
        () => client.rotate(TOKEN, untyped({ trigger: "login", idleTimeoutMs: undefined })),
      ],
      ["anonymous", () => client.revoke({ token: TOKEN }, untyped({ anonymous: undefined }))],
      ["subject", () => client.get(SESSION_ID, untyped({ subject: undefined }))],
      [
        "audienceClientIds",
        () => client.validate(TOKEN, untyped({ audienceClientIds: undefined })),
      ],
      ["audienceClientIds", () => client.validate(TOKEN, { audienceClientIds: [] })],
      [
        "requirements.minAal",
        () => client.validate(TOKEN, untyped({ requirements: { minAal: undefined } })),
      ],
    ];
    const sentCount = transport.validations.length;
    for (const [option, call] of missing) {
      const thrown: unknown = await call().catch((error: unknown) => error);
      expect(thrown, option).toBeInstanceOf(InvalidArgumentError);
      expect(thrown).toMatchObject({ option });
    }

    expect(transport.validations.length).toBe(sentCount);
    expect([transport.creates, transport.revokes, transport.reads]).toEqual([[], [], []]);
  });

  it("as the device id of a binding gives binding-mismatch, and is not coerced to a string", async () => {
    const device = { id: "7", name: "", ipAddress: "", userAgent: "" };
    const bindingPolicy = {
      ipAddress: "off",
      userAgent: "off",
      deviceId: "enforce",
      ipPrefixV4: 0,
      ipPrefixV6: 0,
    } as const;
    const bound = session({ sessionId: SESSION_ID, device, bindingPolicy });
    await using own = await createHarness();
    const first = own.validate({ binding: { deviceId: "7" } });
    own.transport.lastValidation.reply.resolve(validReply({ session: bound }));
    expect(await first).toMatchObject({ kind: "valid" });

    for (const deviceId of [["7"], ["7", "7"], 7, { 0: "7" }, "8", "", null]) {
      const result = await own.client.validate(TOKEN, untyped({ binding: { deviceId } }));
      expect(result).toMatchObject({ kind: "invalid", outcome: "binding-mismatch" });
    }
  });

  it("gives the outcome no-token in validate and follow if it is an empty Token", async () => {
    const none = { kind: "invalid", outcome: "no-token" };

    expect(await harness.client.validate(new Token(""))).toEqual(none);
    expect(harness.client.follow(new Token("")).signal.reason).toEqual(none);
  });

  it("in the form of an error from a listener is logged by its class, without its message", async () => {
    harness.client.onRevoked(() => {
      throw new RangeError(`Cannot end ${SECRET}`);
    });
    harness.transport.emit(batch(0, 1, ended(1)));
    await harness.clock.advanceAsync(0);

    expect(logged).toContainEqual([
      "an onRevoked listener threw or rejected; the error is ignored and other listeners still run",
      { error: "RangeError" },
    ]);
    expect(holdsSecret(shown(logged))).toBe(false);
  });

  it("in place of a session id fails with invalid-field, and no revocation is sent", async () => {
    const { client, transport } = harness;
    const invalid = { reason: "invalid-field", applied: "no" };

    for (const odd of [SECRET, "", "x", `${SESSION_ID} `]) {
      await expect(client.get(odd)).rejects.toMatchObject(invalid);
      await expect(client.update(odd, {})).rejects.toMatchObject(invalid);
      await expect(client.revoke({ sessionId: odd })).rejects.toMatchObject(invalid);
      await expect(client.revokeSubject("alice", { exceptSessionId: odd })).rejects.toMatchObject(
        invalid,
      );
    }
    expect(transport.revokes).toEqual([]);
  });
});

describe("the options of a client", () => {
  const BASE_OPTIONS = { target: "127.0.0.1:1", tenantId: "acme", clientName: "test" };

  it.each(["options", ...Object.keys(CLIENT)])(
    "accept an unexpected value or throw InvalidArgumentError, and leak no secret: %s",
    async (option) => {
      for (const [kind, value] of Object.entries(UNEXPECTED_VALUES)) {
        const options = option === "options" ? value() : { ...BASE_OPTIONS, [option]: value() };
        let result: unknown;
        try {
          const client = createSessionClient(untyped(options));
          result = client.status();
          await client.close();
        } catch (thrown) {
          result = thrown;
        }
        if (result instanceof Error) expect(result.name, kind).toBe("InvalidArgumentError");
        expect(holdsSecret(shown(result)), kind).toBe(false);
      }
    },
  );

  it.each([
    ["credentials", { ...BASE_OPTIONS, credentials: "insecure" }],
    ["credentials", { ...BASE_OPTIONS, credentials: { privateKey: Buffer.alloc(1) } }],
    ["credentials.rootCertificates", { ...BASE_OPTIONS, credentials: { rootCertificates: "PEM" } }],
    ["serviceKey", { ...BASE_OPTIONS, serviceKey: "short" }],
    [
      "serviceKey",
      { ...BASE_OPTIONS, serviceKey: async () => await Promise.resolve("k".repeat(43)) },
    ],
    ["tenantID", { ...BASE_OPTIONS, tenantID: "acme" }],
    ["tenantId", { target: "x", clientName: "test" }],
    ["cacheEntriesMax", { ...BASE_OPTIONS, cacheEntriesMax: 1.5 }],
    ["target", { tenantId: "acme", clientName: "test" }],
    ["clock", { ...BASE_OPTIONS, clock: {} }],
    ["options", undefined],
  ])("are rejected with an error that names the invalid option: %s", (option, options) => {
    let thrown: unknown;
    try {
      createSessionClient(untyped(options));
    } catch (error) {
      thrown = error;
    }
    expect(thrown).toBeInstanceOf(InvalidArgumentError);
    expect(thrown).toMatchObject({ option });
  });

  it("have no transport, so a test that passes one cannot reach a real authority by mistake", () => {
    const options = { ...BASE_OPTIONS, transport: new FakeTransport() };

    expect(() => createSessionClient(options)).toThrow('Unknown option "transport"');
  });
});
