// A program is what one browser, one operator and the network do to one application.

import * as fc from "fast-check";

const SECOND = 1_000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

/** Draws a value. A higher weight makes it more frequent. */
function weighted<const Value>(...choices: (readonly [number, Value])[]): fc.Arbitrary<Value> {
  const values = choices.flatMap(([weight, value]) => Array<Value>(weight).fill(value));
  return fc.constantFrom(...values);
}

function oneIn(count: number): fc.Arbitrary<boolean> {
  return weighted([count - 1, false], [1, true]);
}

function record<const Shape>(shape: { [Key in keyof Shape]: fc.Arbitrary<Shape[Key]> }) {
  return fc.record<Shape>(shape, { noNullPrototype: true });
}

function kind<const Kind extends string, const Shape extends object>(
  weight: number,
  name: Kind,
  shape: { [Key in keyof Shape]: fc.Arbitrary<Shape[Key]> },
) {
  return { weight, arbitrary: record<Shape>(shape).map((rest) => ({ do: name, ...rest })) };
}

const NESTED = { items: [{ id: 1, options: { sizes: ["12", null] } }], cookie: { id: {} } };
const key = fc.constantFrom("cart", "theme");
/** The second user's id is a number. */
const user = weighted([3, "ada"], [1, "numeric"]);

/** With the user "same", it is `req.login(req.user)`, which checks no credential. */
const login = kind(9, "login", {
  user: weighted([4, "ada"], [1, "numeric"], [3, "same"]),
  keepsData: oneIn(3),
});
/** Regenerates the session and copies all its data. Every way but "data" also copies `cookie`. */
const copy = kind(4, "copy", {
  via: fc.constantFrom("data", "spread", "json", "structured-clone", "lodash"),
});
/** Increments a counter deep inside `profile`, which also holds the user's role. */
const countVisit = kind(4, "count-visit", {});

const operation = fc.oneof(
  kind(10, "write", {
    key,
    value: fc.constantFrom<unknown>(1, "dark", "12", "", null, NESTED, "\ud800", false),
  }),
  kind(2, "push", {}),
  kind(2, "delete", { key }),
  kind(3, "save", { waits: weighted([3, true], [1, false]) }),
  kind(2, "reload", {}),
  kind(1, "touch", {}),
  kind(1, "regenerate", {}),
  copy,
  countVisit,
  // Replaces `profile` with one that has the admin role.
  kind(2, "grant", {}),
  kind(2, "destroy", {}),
  kind(1, "unset", {}),
  login,
  kind(2, "logout", { keepsData: oneIn(3) }),
  // These two change the user without `regenerate`.
  kind(2, "assign-user", { user }),
  kind(1, "delete-user", {}),
  kind(3, "rotate", { trigger: fc.constantFrom("privilege-change", "credential-change") }),
  kind(4, "max-age", {
    ms: weighted([4, 30 * DAY], [2, 2 * HOUR], [2, 10 * MINUTE], [1, null], [1, 0]),
    asDate: oneIn(4),
  }),
  kind(1, "store-get", {}),
  kind(1, "store-destroy", {}),
);

/** All but "own-client", which is a `revokeSubject`, come from a client that serves no request. */
export const SCOPES = [
  "subject",
  "except-current",
  "except-other",
  "device",
  "other-device",
  "tenant",
  "provider",
  "session",
  "own-client",
] as const;
/** A revocation that completes after this many of the request's calls, and before its next one. */
const revocation = record({
  scope: fc.constantFrom("subject", ...SCOPES),
  afterCalls: fc.oneof(
    // A plain `regenerate` ends its session in the third call, or in the fourth with `guardLogin`.
    { weight: 4, arbitrary: weighted([1, 1], [1, 2], [3, 3], [1, 4]) },
    { weight: 1, arbitrary: fc.integer({ min: 0, max: 12 }) },
  ),
});

const request = {
  revocation: fc.constant<Drawn<typeof revocation> | null>(null),
  instance: fc.constantFrom(0, 1),
  context: weighted(
    [16, "same-origin"],
    [1, "cross-site-link"],
    [1, "cross-site-post"],
    [1, "cross-site-image"],
    [1, "plain-http"],
  ),
  isElsewhere: oneIn(12),
  /** All but "http" call the middleware without a `ServerResponse`, as these libraries do. */
  transport: weighted([36, "http"], [1, "ws"], [1, "engine.io"], [1, "socket.io-session"]),
  operations: fc.array(operation, { maxLength: 2 }),
  respond: weighted(
    [6, "json"],
    ...(["end", "redirect", "write-head", "chunks", "pipe", "flush", "no-content"] as const).map(
      (way) => [1, way] as const,
    ),
    [1, "error"],
  ),
  afterwards: weighted([12, "nothing"], [1, "throw"], [1, "end"], [1, "write"], [1, "header"]),
};

/** The first such call to the old store or the authority is late, or its result is. */
export const STALLS = [
  "old-store-call",
  "old-store-result",
  "validation-result",
  "update-call",
] as const;
/** The places at which a request waits for a `resume` step. */
const GATES = ["arrival", "handler", "response", "delivery", ...STALLS] as const;
const gates = fc.subarray<Gate>([...GATES], { maxLength: 2 });

const options = record({
  rolling: oneIn(3),
  saveUninitialized: oneIn(4),
  maxAge: weighted([1, null], [2, HOUR], [2, 10 * MINUTE]),
  unset: fc.constantFrom("keep", "destroy"),
  hasSubject: fc.boolean(),
  rotates: oneIn(3),
  guardsLogin: oneIn(4),
  login: weighted(
    [5, "none"],
    [2, "deadline"],
    [2, "bound"],
    [1, "idle"],
    [3, "provider"],
    [2, "step-down"],
  ),
});

/** Without a role, it removes `profile`. */
const updateSubject = kind(2, "update-subject", {
  user,
  role: weighted([2, "admin"], [2, "guest"], [1, null]),
});
/** Replaces the refresh token in the private attributes. */
const refresh = kind(1, "refresh", {});

const sequentialSteps = [
  kind(20, "request", { ...request, gates: fc.constant<Gate[]>([]), isLost: fc.constant(false) }),
  kind(7, "wait", {
    ms: weighted([1, SECOND], [1, 11 * SECOND], [4, 70 * SECOND], [4, 6 * MINUTE], [1, 3 * HOUR]),
  }),
  // The user keeps the session busy for longer than the shortest `maxAge`.
  kind(1, "browse", { writes: fc.boolean() }),
  kind(1, "deploy", { options }),
  kind(1, "revoke-subject", { user }),
  kind(1, "store-destroy", { instance: request.instance }),
  updateSubject,
  // A queue delivers the first `updateSubject` of the last few minutes again.
  kind(1, "redeliver", {}),
  refresh,
] as const;

const overlappingStep = fc.oneof(
  ...sequentialSteps,
  kind(14, "request", { ...request, gates, isLost: oneIn(8) }),
  kind(2, "request", { ...request, gates, isLost: oneIn(8), revocation }),
  // A page sends the same request several times, and all load the session before any changes it.
  kind(2, "burst", { operation, count: fc.integer({ min: 2, max: 4 }) }),
  // A background job's write times out on a stalled connection, which then recovers.
  kind(1, "late-write", {}),
  // A `pick` of -1 is the request that stopped last.
  kind(12, "resume", { pick: fc.integer({ min: -1, max: 3 }) }),
);

/** One request waits while the session changes. Independent steps rarely line up like that. */
const race = record({
  gate: fc.constantFrom(...GATES),
  operations: fc.array(fc.oneof(countVisit, copy, login, { weight: 6, arbitrary: operation }), {
    maxLength: 2,
  }),
  change: fc.oneof(updateSubject, refresh, {
    weight: 2,
    arbitrary: fc
      .oneof(login, { weight: 6, arbitrary: operation })
      .map((each) => visit({ instance: 1, operations: [each] })),
  }),
}).map(({ gate, operations, change }): Step[] => [
  visit({ operations, gates: [gate] }),
  change,
  { do: "resume", pick: -1 },
]);

/** A revocation interrupts a request that replaces its session. The user then logs in again. */
const interruption = record({
  operations: fc.array(fc.oneof(copy, login, { weight: 4, arbitrary: operation }), {
    minLength: 1,
    maxLength: 2,
  }),
  respond: request.respond,
  revocation,
}).map((changes): Step[] => [
  visit(changes),
  visit({ instance: 1, operations: [{ do: "login", user: "ada", keepsData: false }] }),
]);

/** A visitor's first login overtakes another request, before or after the session has moved. */
const firstLogin = record({
  hasVisited: fc.boolean(),
  gate: fc.oneof(fc.constantFrom(...GATES), fc.constantFrom(...STALLS.slice(0, 2))),
  operations: fc.array(fc.oneof(countVisit.arbitrary, operation), { maxLength: 1 }),
}).map(({ hasVisited, gate, operations }): Step[] => [
  ...(hasVisited ? [visit()] : []),
  visit({ operations, gates: [gate] }),
  visit({ instance: 1, operations: [{ do: "login", user: "ada", keepsData: false }] }),
  { do: "resume", pick: -1 },
]);

type Drawn<Arbitrary> = Arbitrary extends fc.Arbitrary<infer Value> ? Value : never;
export type Operation = Drawn<typeof operation>;
export type Options = Drawn<typeof options>;
export type Step = Drawn<typeof overlappingStep>;
export type RequestStep = Extract<Step, { do: "request" }>;
export type Gate = (typeof GATES)[number];
export type Scope = (typeof SCOPES)[number];
export type Adapter = "express-session" | "express" | "fastify" | "fetch";
export type Program = Drawn<ReturnType<typeof programs>>;

export function programs(adapter: Adapter, schedule: "sequential" | "overlapping") {
  const steps: fc.Arbitrary<Step | Step[]> =
    schedule === "sequential"
      ? fc.oneof(...sequentialSteps)
      : fc.oneof(
          { weight: 14, arbitrary: overlappingStep },
          { weight: 2, arbitrary: race },
          { weight: 1, arbitrary: interruption },
        );
  const program = record({
    steps: fc.array(steps, { maxLength: 16, size: "max" }).map((each) => each.flat()),
    adapter: fc.constant(adapter),
    /** If there is an old store, the program starts on express-session, and deploys `options`. */
    oldStore: weighted(
      [6, "none"],
      [2, "full"],
      [1, "no-touch"],
      [1, "disable-touch"],
      [1, "enoent"],
    ),
    /** The key of `req.session` that holds the user. Only Passport's needs no `subject` option. */
    userKey: weighted([2, "passport"], [1, "account"]),
    name: weighted([30, "connect.sid"], [9, "shop"], [1, "n".repeat(80)]),
    sameSite: weighted([4, "lax"], [1, "strict"], [1, "none"]),
    options,
    /** The user who logs in before the steps and the move. A visitor only stores a cart. */
    firstUser: weighted([1, undefined], [2, "visitor"], [7, "ada"], [2, "numeric"]),
  });
  return fc.tuple(program, firstLogin, interruption, oneIn(3)).map((parts) => {
    const [drawn, overtaken, interrupted, isInterrupted] = parts;
    const isVisitor = drawn.firstUser === "visitor";
    const opening = isVisitor ? overtaken : interrupted;
    const opens = schedule === "overlapping" && (isVisitor || isInterrupted);
    return opens ? { ...drawn, steps: [...opening, ...drawn.steps] } : drawn;
  });
}

/** A request that only reads the session, apart from the given changes. */
export function visit(changes: Partial<RequestStep> = {}): RequestStep {
  return {
    do: "request",
    instance: 0,
    context: "same-origin",
    isElsewhere: false,
    transport: "http",
    operations: [],
    respond: "json",
    afterwards: "nothing",
    gates: [],
    isLost: false,
    revocation: null,
    ...changes,
  };
}
