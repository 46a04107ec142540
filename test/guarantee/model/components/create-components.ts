import { type Configuration, L_MS } from "../configurations.ts";
import {
  AuthorityComponent,
  type AuthorityInput,
  type AuthorityOutput,
  type AuthorityView,
} from "./authority.ts";
import { ClientComponent, type ClientInput, type ClientOutput, type ClientView } from "./client.ts";
import { UNLIMITED } from "./fingerprint.ts";
import { StateGraph } from "./state-graph.ts";

/** The real code under test. */
export interface Components {
  readonly client: StateGraph<ClientInput, ClientOutput, ClientView>;
  readonly authority: StateGraph<AuthorityInput, readonly AuthorityOutput[], AuthorityView>;
}

export const UNLIMITED_CACHE = {
  entriesMax: UNLIMITED,
  tombstonesMax: UNLIMITED,
  changedSessionsMax: UNLIMITED,
  cutoffsMax: UNLIMITED,
  ownMutationsMax: UNLIMITED,
};

export function createComponents(configuration: Configuration): Components {
  const { sessions, cacheLimits, tickMs } = configuration;
  const limits = { ...UNLIMITED_CACHE, maxStalenessMs: L_MS, ...cacheLimits };
  return {
    client: new StateGraph(
      () => new ClientComponent({ sessions, tickMs, limits, ageMaxMs: L_MS + tickMs }),
    ),
    authority: new StateGraph(() =>
      AuthorityComponent.start({ ...configuration, maxStalenessMs: L_MS }),
    ),
  };
}
