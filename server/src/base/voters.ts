/** The number of voters. `vote_primary.lua` and the protocol's majority of two depend on it. */
export const VOTER_COUNT = 3;
