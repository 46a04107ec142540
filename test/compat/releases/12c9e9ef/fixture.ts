import type { Fixture } from "../../support/fixture.ts";
import { writeSessions } from "./data.ts";

export const fixture: Fixture = {
  environment: () => ({}),
  // The release documented no list. A later build may ask for those of ae8e04c9.
  redisCommands: "+@all",
  keyTypes: [/^head$/, /^log$/, /^s:/, /^u:/, /^x$/, /^r:/, /^c$/, /^audit$/, /^denied$/],
  migratedFields: /^(?:audit|denied) |^head (?:audit|denied)$/,
  write: writeSessions,
};
