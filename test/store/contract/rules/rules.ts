import { ADDRESS } from "./address.js";
import { BINDING, REQUIREMENTS } from "./checks.js";
import { FIRST_CUTOFF, STRONGER_CUTOFF } from "./cutoff.js";
import { EXPIRY, NEXT_DEADLINE, TOUCH } from "./liveness.js";
import { RESUME } from "./resume.js";
import { RETIRED_TOKENS, ROTATION } from "./rotation.js";
import type { Rule } from "./rule.js";
import { SESSION_LIMIT } from "./session-limit.js";
import { TOKEN_REUSE } from "./token-reuse.js";
import { TOKEN_STANDING } from "./token-slots.js";

/** Every session rule that is implemented in both TypeScript and Lua. */
export const RULES: readonly Rule[] = [
  ...[EXPIRY, NEXT_DEADLINE, TOUCH],
  ...[FIRST_CUTOFF, STRONGER_CUTOFF],
  ...[TOKEN_STANDING, TOKEN_REUSE, ROTATION, RETIRED_TOKENS],
  ...[SESSION_LIMIT, RESUME],
  ...[ADDRESS, BINDING, REQUIREMENTS],
];
