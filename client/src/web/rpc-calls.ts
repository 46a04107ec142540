// The parts that the gRPC and Connect interceptors share.

import type { Awaitable } from "../base/awaitable.ts";
import { InvalidArgumentError } from "../base/invalid-argument.ts";
import { inCallerTrace } from "../tracing/spans.ts";
import { readRule, type Rule } from "./gate-options.ts";
import type { SessionRefusal } from "./refusal.ts";
import type { RequestSession } from "./request-session.ts";
import { SessionActions } from "./session-actions.ts";

const ANY_USER: Rule = {};
const ANY_SESSION: Rule = { allowAnonymous: true };

/** Validates the `rules` option. The result returns a method's rule, or undefined if it has none. */
export function readMethodRules(
  rules: Readonly<Record<string, Rule | "optional">>,
): (path: string) => Rule | undefined {
  const byPath = new Map<string, Rule | undefined>();
  for (const [path, rule] of Object.entries(rules)) {
    // Reject a malformed path, because its rule would match no method and protect nothing.
    if (!/^\/[\w.]+\/\w+$/.test(path))
      throw new InvalidArgumentError(
        "rules",
        "every key to be a full method path, such as /shop.v1.Orders/List",
      );
    byPath.set(path, rule === "optional" ? undefined : readRule(rule));
  }
  return (path) => (byPath.has(path) ? byPath.get(path) : ANY_USER);
}

/** Validates before the handler of a single-message call, which a caller can delay past a revocation. */
export function requireAgain(caller: RequestSession, rule = ANY_SESSION): Awaitable<unknown> {
  const { request } = SessionActions.stateOf(caller);
  return inCallerTrace(request, () => SessionActions.of(caller).check(rule));
}

/** Returns the metadata that accompanies the status of a refused call. */
export function refusalMetadata({ code, headers }: SessionRefusal): Record<string, string> {
  const seconds = headers["retry-after"];
  return {
    "coatcheck-refusal": code,
    ...(seconds !== undefined && { "grpc-retry-pushback-ms": String(Number(seconds) * 1_000) }),
  };
}
