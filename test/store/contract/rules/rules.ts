import { ADDRESS } from "./address.ts";
import { BINDING, REQUIREMENTS } from "./checks.ts";
import { FIRST_CUTOFF, STRONGER_CUTOFF } from "./cutoff.ts";
import { EXPIRY, NEXT_DEADLINE, TOUCH } from "./liveness.ts";
import { RESUME } from "./resume.ts";
import { RETIRED_TOKENS, ROTATION } from "./rotation.ts";
import type { Rule } from "./rule.ts";
import { SESSION_LIMIT } from "./session-limit.ts";
import { TOKEN_REUSE } from "./token-reuse.ts";
import { TOKEN_STANDING } from "./token-slots.ts";

/** Every session rule that is implemented in both TypeScript and Lua. */
export const RULES: readonly Rule[] = [
  ...[EXPIRY, NEXT_DEADLINE, TOUCH],
  ...[FIRST_CUTOFF, STRONGER_CUTOFF],
  ...[TOKEN_STANDING, TOKEN_REUSE, ROTATION, RETIRED_TOKENS],
  ...[SESSION_LIMIT, RESUME],
  ...[ADDRESS, BINDING, REQUIREMENTS],
];
