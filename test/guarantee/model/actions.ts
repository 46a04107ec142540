import type { Budget, Scope } from "./budget.js";
import type { AuthorityInput, AuthorityView } from "./components/authority.js";
import type { ModelSession } from "./components/sessions.js";
import type { Configuration } from "./configurations.js";
import type { Exchange, Validate } from "./exchanges.js";
import type { WorldState } from "./system.js";

/** One thing that can happen next. */
export type Move =
  | { readonly kind: "pass" }
  /** Something changes the authority. */
  | { readonly kind: "change"; readonly cost: keyof Scope; readonly input: AuthorityInput }
  /** The store answers the pulls that are on their way. */
  | { readonly kind: "pulled" }
  | { readonly kind: "ask"; readonly session: ModelSession }
  | { readonly kind: "cut" }
  /** A request of a broken validation stream is written to the next one. */
  | { readonly kind: "resend"; readonly request: Validate }
  | { readonly kind: "ask-sync" }
  | { readonly kind: "open" }
  /** A question gets one of the answers that it may get. */
  | { readonly kind: "answer"; readonly exchange: Exchange; readonly answer: number }
  /** The next message of the stream arrives. */
  | { readonly kind: "hear" };

/** The bounds that are granted in place of L, in ms: none, and one that ends within a step. */
const OTHER_BOUNDS_MS = [0, 1_000];

/** The changes that were listed before: each is one object, so that it is known again. */
const LISTED = new WeakMap<AuthorityView, Map<keyof Scope, readonly AuthorityInput[]>>();

/** Lists everything that can happen next, in an order of its own: a run is told by places in it. */
export function movesOf(
  state: WorldState,
  authority: AuthorityView,
  { configuration, budget }: { readonly configuration: Configuration; readonly budget: Budget },
): readonly Move[] {
  const moves: Move[] = [];
  for (const exchange of state.exchanges) {
    exchange.answers.forEach((_, answer) => moves.push({ kind: "answer", exchange, answer }));
  }
  if (state.messages.length > 0) moves.push({ kind: "hear" });
  if (authority.heldPulls > 0) moves.push({ kind: "pulled" });
  const costs: readonly (keyof Scope)[] = [
    "logins",
    "revocations",
    "logouts",
    "changes",
    "grants",
    "failovers",
    "reassertions",
  ];
  for (const cost of costs) {
    if (budget.left(state.left, cost) === 0) continue;
    for (const input of changesOf(cost, configuration.sessions, authority)) {
      moves.push({ kind: "change", cost, input });
    }
  }
  if (budget.left(state.left, "questions") > 0) {
    for (const session of configuration.sessions) moves.push({ kind: "ask", session });
  }
  const isValidating = state.exchanges.some(({ reading }) => reading.kind === "validate");
  if (isValidating && budget.left(state.left, "cuts") > 0) moves.push({ kind: "cut" });
  for (const request of state.queued) moves.push({ kind: "resend", request });
  if (budget.left(state.left, "syncs") > 0) moves.push({ kind: "ask-sync" });
  if (budget.left(state.left, "streams") > 0) moves.push({ kind: "open" });
  if (budget.left(state.left, "steps") > 0) moves.push({ kind: "pass" });
  return moves;
}

function changesOf(
  cost: keyof Scope,
  sessions: readonly ModelSession[],
  authority: AuthorityView,
): readonly AuthorityInput[] {
  const listed = LISTED.get(authority) ?? new Map<keyof Scope, readonly AuthorityInput[]>();
  LISTED.set(authority, listed);
  const inputs = listed.get(cost) ?? listChanges(cost, sessions, authority);
  listed.set(cost, inputs);
  return inputs;
}

function listChanges(
  cost: keyof Scope,
  sessions: readonly ModelSession[],
  { standings, writes, lostEnds }: AuthorityView,
): readonly AuthorityInput[] {
  const living = sessions.filter((_, index) => standings[index] === "live");
  switch (cost) {
    case "revocations":
      return living.map((session) => ({ kind: "write", write: { kind: "revoke", session } }));
    case "logins":
      return sessions
        .filter(({ isLate }, index) => isLate && standings[index] === "absent")
        .map((session) => ({ kind: "write", write: { kind: "create", session } }));
    case "changes":
      return living.map((session) => ({ kind: "write", write: { kind: "change", session } }));
    case "logouts": {
      const subjects = [...new Set(sessions.map(({ subject }) => subject))];
      return subjects.flatMap((subject) =>
        [undefined, ...living.filter((session) => session.subject === subject)].map((except) => ({
          kind: "write",
          write: { kind: "logout", subject, except },
        })),
      );
    }
    case "grants":
      return OTHER_BOUNDS_MS.map((maxStalenessMs) => ({
        kind: "write",
        write: { kind: "grant", maxStalenessMs },
      }));
    case "failovers":
      return writes.flatMap((count, partition) =>
        Array.from({ length: count + 1 }, (_, lost) => ({ kind: "fail-over", partition, lost })),
      );
    case "reassertions":
      return lostEnds.flatMap((count, partition) =>
        Array.from({ length: count }, (_, index) => ({
          kind: "say-again",
          partition,
          remembered: index + 1,
        })),
      );
    case "questions":
    case "cuts":
    case "syncs":
    case "streams":
    case "steps":
      return [];
  }
}
