import type { Connection } from "./connection.js";
import type { Printer } from "./print.js";

/** The connection to the authority and the output printer that a CLI command uses. */
export interface Operator {
  readonly connection: Connection;
  readonly print: Printer;
}

/** Runs a CLI command with a connection to the authority, and then closes the connection. */
export type Runner = (work: (operator: Operator) => Promise<void>) => Promise<void>;
