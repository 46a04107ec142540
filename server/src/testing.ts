import {
  type Authority,
  type AuthorityOptions,
  createAuthority,
} from "./authority/create-authority.ts";
import { realMonotonicMs, setRealTimer } from "./base/clock.ts";
import { POLICY_DURATIONS, resolvePolicies } from "./configuration/policies.ts";
import { failIfFrozen } from "./testing/fake-timers.ts";
import { ManualClock } from "./testing/manual-clock.ts";
import { type TestCaller, TestCallers } from "./testing/test-callers.ts";
import { testStoreFactory } from "./testing/test-store.ts";

export type { Authority, AuthorityOptions } from "./authority/create-authority.ts";
export { ManualClock } from "./testing/manual-clock.ts";
export type { TestCaller } from "./testing/test-callers.ts";

/** The options of {@link startTestAuthority}. `Name` is the union of the callers' names. */
export interface TestAuthorityOptions<Name extends string = string> extends Omit<
  AuthorityOptions,
  "createStore" | "dangerousPlaintext" | "listen"
> {
  /**
   * The services that may call the authority, by name. The authority then checks roles, tenants and
   * the audience of delegation tokens as in production. It cannot be combined with
   * `configurationPath` or `configurationText`.
   *
   * @default every client may do everything, and is in every audience
   */
  readonly callers?: Readonly<Record<Name, TestCaller>>;
}

/** The options of `createSessionClient` that connect a client to a test authority as one caller. */
export interface TestClientOptions {
  readonly target: string;
  readonly credentials: "plaintext";
  readonly clientName: string;
  readonly serviceKey: string;
}

/**
 * An in-process authority for your application's tests. It is the real server, listening on a free
 * loopback port and storing sessions in memory. Call `close()` when the test ends, or declare it
 * with `await using`.
 */
export interface TestAuthority<Name extends string = string> extends Authority, AsyncDisposable {
  /**
   * Returns the options with which a client connects as the caller `name`. Add the tenant, and pass
   * them to `createSessionClient`. Throws a `RangeError` if `callers` has no such name.
   */
  clientOptions(name: Name): TestClientOptions;
  /**
   * Simulates the loss of the store: session calls fail with `store-unavailable`. A client
   * serves its cached sessions until its cache lease expires, within the staleness bound.
   */
  readonly startOutage: () => void;
  /** Ends the outage. The next call succeeds, and no session was lost. */
  readonly endOutage: () => void;
}

/**
 * Starts an in-process authority for tests. It accepts calls as soon as the promise resolves.
 * Rejects if fake timers have frozen `setImmediate` or `process.nextTick`, or if `callers` is invalid.
 */
export async function startTestAuthority<Name extends string = string>({
  callers: givenCallers,
  ...options
}: TestAuthorityOptions<Name> = {}): Promise<TestAuthority<Name>> {
  if (givenCallers && (options.configurationPath ?? options.configurationText) !== undefined) {
    throw new RangeError(
      "Cannot combine callers with configurationPath or configurationText. Use the options " +
        "policies and limits instead, or list the callers in the configuration",
    );
  }
  const callers = new TestCallers(givenCallers);
  let isDown = false;
  const authority = await failIfFrozen(
    createAuthority({
      drainReconnectMs: 100,
      createStore: testStoreFactory(options, () => isDown),
      ...options,
      ...manualClockOptions(options),
      callerDirectory: callers.directory,
    }),
  );
  return {
    address: authority.address,
    port: authority.port,
    metricsAddress: authority.metricsAddress,
    get isReady() {
      return authority.isReady && !isDown;
    },
    get hasCallers() {
      return authority.hasCallers;
    },
    clientOptions: (name) => ({
      target: authority.address,
      credentials: "plaintext",
      clientName: name,
      serviceKey: callers.keyOf(name),
    }),
    reload: () => {
      authority.reload();
    },
    startOutage: () => {
      isDown = true;
    },
    endOutage: () => {
      isDown = false;
    },
    deploymentId: () => authority.deploymentId(),
    stats: () => authority.stats(),
    drain: () => authority.drain(),
    close: () => authority.close(),
    [Symbol.asyncDispose]: () => authority.close(),
  };
}

/** A `ManualClock` drives the store and the date. Streams and health checks stay in real time. */
function manualClockOptions({ clock, watch, policies = {} }: AuthorityOptions): AuthorityOptions {
  if (!(clock instanceof ManualClock)) return {};
  // Otherwise an advance of hours would delete expired sessions, and they would be `not-found`.
  const retaining = [...resolvePolicies(policies)].map(([name, policy]) => {
    const retentionMs = policies[name]?.retentionMs ?? POLICY_DURATIONS.retentionMs.max;
    return [name, { ...policy, retentionMs }] as const;
  });
  return {
    clock: { monotonicMs: realMonotonicMs, wallMs: () => clock.wallMs(), setTimer: setRealTimer },
    watch: { syncPullSpacingMs: 0, ...watch },
    policies: Object.fromEntries(retaining),
  };
}
