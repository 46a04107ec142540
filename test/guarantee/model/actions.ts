import type { Budget, Scope } from "./budget.ts";
import type { AuthorityInput, AuthorityView } from "./components/authority.ts";
import type { ModelSession } from "./components/sessions.ts";
import type { Configuration } from "./configurations.ts";
import type { Exchange, ValidateRequest } from "./exchanges.ts";
import type { SystemState } from "./system.ts";

/** A transition that the model checker can take. */
export type Action =
  | { readonly kind: "tick" }
  | { readonly kind: "change"; readonly cost: keyof Scope; readonly input: AuthorityInput }
  /** The pending pulls complete. */
  | { readonly kind: "pulled" }
  | { readonly kind: "send-validation"; readonly session: ModelSession }
  | { readonly kind: "cut" }
  /** A request from a broken validation stream is written to its replacement. */
  | { readonly kind: "resend"; readonly request: ValidateRequest }
  | { readonly kind: "send-sync" }
  | { readonly kind: "open" }
  /** A request gets one of its possible responses, by index. */
  | { readonly kind: "response"; readonly exchange: Exchange; readonly response: number }
  | { readonly kind: "deliver-message" };

/** The staleness bounds that an incident can set, in ms: no caching, and less than one tick. */
const INCIDENT_BOUNDS_MS = [0, 1_000];

/** Memoizes the inputs, so that the interner can recognize each by identity. */
const INPUTS = new WeakMap<AuthorityView, Map<keyof Scope, readonly AuthorityInput[]>>();

/** The order is deterministic, because a trace refers to actions by their index in this list. */
export function enabledActions(
  state: SystemState,
  authority: AuthorityView,
  { configuration, budget }: { readonly configuration: Configuration; readonly budget: Budget },
): readonly Action[] {
  const actions: Action[] = [];
  for (const exchange of state.exchanges) {
    exchange.responses.forEach((_, response) =>
      actions.push({ kind: "response", exchange, response }),
    );
  }
  if (state.messages.length > 0) actions.push({ kind: "deliver-message" });
  if (authority.heldPulls > 0) actions.push({ kind: "pulled" });
  const costs: readonly (keyof Scope)[] = [
    "logins",
    "revocations",
    "logouts",
    "changes",
    "grants",
    "failovers",
    "replays",
  ];
  for (const cost of costs) {
    if (budget.left(state.left, cost) === 0) continue;
    for (const input of changesOf(cost, configuration.sessions, authority)) {
      actions.push({ kind: "change", cost, input });
    }
  }
  if (budget.left(state.left, "validations") > 0) {
    for (const session of configuration.sessions)
      actions.push({ kind: "send-validation", session });
  }
  const isValidating = state.exchanges.some(({ request }) => request.kind === "validate");
  if (isValidating && budget.left(state.left, "cuts") > 0) actions.push({ kind: "cut" });
  for (const request of state.queued) actions.push({ kind: "resend", request });
  if (budget.left(state.left, "syncs") > 0) actions.push({ kind: "send-sync" });
  if (budget.left(state.left, "streams") > 0) actions.push({ kind: "open" });
  if (budget.left(state.left, "ticks") > 0) actions.push({ kind: "tick" });
  return actions;
}

function changesOf(
  cost: keyof Scope,
  sessions: readonly ModelSession[],
  authority: AuthorityView,
): readonly AuthorityInput[] {
  const listed = INPUTS.get(authority) ?? new Map<keyof Scope, readonly AuthorityInput[]>();
  INPUTS.set(authority, listed);
  const inputs = listed.get(cost) ?? listChanges(cost, sessions, authority);
  listed.set(cost, inputs);
  return inputs;
}

function listChanges(
  cost: keyof Scope,
  sessions: readonly ModelSession[],
  { statuses, writes, lostRevocations }: AuthorityView,
): readonly AuthorityInput[] {
  const live = sessions.filter((_, index) => statuses[index] === "live");
  switch (cost) {
    case "revocations":
      return live.map((session) => ({ kind: "write", write: { kind: "revoke", session } }));
    case "logins":
      return sessions
        .filter(({ isLate }, index) => isLate && statuses[index] === "absent")
        .map((session) => ({ kind: "write", write: { kind: "create", session } }));
    case "changes":
      return live.map((session) => ({ kind: "write", write: { kind: "change", session } }));
    case "logouts": {
      const subjects = [...new Set(sessions.map(({ subject }) => subject))];
      return subjects.flatMap((subject) =>
        [undefined, ...live.filter((session) => session.subject === subject)].map((except) => ({
          kind: "write",
          write: { kind: "logout", subject, except },
        })),
      );
    }
    case "grants":
      return INCIDENT_BOUNDS_MS.map((maxStalenessMs) => ({
        kind: "write",
        write: { kind: "grant", maxStalenessMs },
      }));
    case "failovers":
      return writes.flatMap((count, partition) =>
        Array.from({ length: count + 1 }, (_, lost) => ({ kind: "fail-over", partition, lost })),
      );
    case "replays":
      return lostRevocations.flatMap((count, partition) =>
        Array.from({ length: count }, (_, index) => ({
          kind: "replay",
          partition,
          remembered: index + 1,
        })),
      );
    case "validations":
    case "cuts":
    case "syncs":
    case "streams":
    case "ticks":
      return [];
  }
}
