import {
  type Authority,
  type AuthorityOptions,
  createAuthority,
} from "./authority/create-authority.js";

export type { Authority, AuthorityOptions } from "./authority/create-authority.js";

/**
 * An in-process authority for your application's tests. It is the real server, listening on a free
 * loopback port and storing sessions in memory. Call `close()` when the test ends, or declare it
 * with `await using`.
 */
export interface TestAuthority extends Authority, AsyncDisposable {}

/** Starts an in-process authority for tests. It accepts calls as soon as the promise resolves. */
export async function startTestAuthority(
  options: Omit<AuthorityOptions, "createStore" | "dangerousPlaintext" | "listen"> = {},
): Promise<TestAuthority> {
  const authority = await createAuthority({ drainReconnectMs: 100, ...options });
  return {
    address: authority.address,
    port: authority.port,
    metricsAddress: authority.metricsAddress,
    get isReady() {
      return authority.isReady;
    },
    get hasCallers() {
      return authority.hasCallers;
    },
    reload: () => {
      authority.reload();
    },
    deploymentId: () => authority.deploymentId(),
    stats: () => authority.stats(),
    drain: () => authority.drain(),
    close: () => authority.close(),
    [Symbol.asyncDispose]: () => authority.close(),
  };
}
