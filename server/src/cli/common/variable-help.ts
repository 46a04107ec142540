import { REDIS_LOGIN_VARIABLES } from "../../configuration/environment/redis-login.ts";
import { REDIS_SAFETY_VARIABLES } from "../../configuration/environment/redis-safety.ts";
import {
  type VariableDefinition,
  type VariableName,
  VARIABLES,
} from "../../configuration/environment/variables.ts";
import { wrap } from "./help.ts";

/** The variables that a command reads to connect directly to Redis, for its help. */
export const REDIS_VARIABLES: readonly VariableName[] = [
  "COATCHECK_REDIS_URL",
  ...(Object.keys({ ...REDIS_LOGIN_VARIABLES, ...REDIS_SAFETY_VARIABLES }) as VariableName[]),
  "COATCHECK_NAMESPACE",
  "COATCHECK_NO_AUDIT",
];

/** Lists environment variables for `addHelpText`, from the table that also generates the manual. */
export function variableList(names: readonly VariableName[]): () => string {
  return () => `\nEnvironment variables:\n${names.map(describeVariable).join("\n\n")}`;
}

function describeVariable(name: VariableName): string {
  const { meaning, bound, default: value }: VariableDefinition = VARIABLES[name];
  const lines = [meaning.replace(/\.?$/, "."), `Allowed values: ${bound}`];
  const heading = value === undefined ? name : `${name} (default: ${value})`;
  return [`  ${heading}`, ...lines.map((line) => wrap(withoutMarkdown(line), 6))].join("\n");
}

function withoutMarkdown(text: string): string {
  return text.replace(/\[([^[\]]+)\]\([^()]*\)/g, "$1").replaceAll("`", "");
}
