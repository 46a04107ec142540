import { type Configuration, L_MS } from "../configurations.js";
import {
  type AuthorityInput,
  type AuthorityOutput,
  AuthorityPart,
  type AuthorityView,
} from "./authority.js";
import { type ClientInput, type ClientOutput, ClientPart, type ClientView } from "./client.js";
import { ROOMY } from "./fingerprint.js";
import { PartGraph } from "./state-graph.js";

/** The shipped parts of a world. */
export interface Parts {
  readonly client: PartGraph<ClientInput, ClientOutput, ClientView>;
  readonly authority: PartGraph<AuthorityInput, readonly AuthorityOutput[], AuthorityView>;
}

/** Makes the parts of a configuration, of which no state has been met yet. */
export function createParts(configuration: Configuration): Parts {
  const { sessions, room, stepMs } = configuration;
  const limits = {
    entriesMax: ROOMY,
    tombstonesMax: ROOMY,
    marksMax: ROOMY,
    cutoffsMax: ROOMY,
    ownMutationsMax: ROOMY,
    maxStalenessMs: L_MS,
    ...room,
  };
  return {
    client: new PartGraph(
      () => new ClientPart({ sessions, stepMs, limits, ageMaxMs: L_MS + stepMs }),
    ),
    authority: new PartGraph(() => AuthorityPart.start({ ...configuration, maxStalenessMs: L_MS })),
  };
}
