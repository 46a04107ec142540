import type { ValidationOutcome } from "../../session/outcome.js";
import type { SessionUse } from "../commands/touch-sessions.js";
import { inSteps } from "../in-steps.js";
import type { RedisLink } from "./connection/redis-link.js";
import { decodeOutcome } from "./scripts/decode-session.js";
import { toBytes } from "./scripts/reply.js";

/** A batch of touches for sessions in one partition. */
interface TouchCall {
  readonly partition: number;
  readonly uses: readonly SessionUse[];
  /** If set, sessions of other tenants are reported as not found. */
  readonly tenantIds: readonly string[] | undefined;
}

/** Records the activity that clients reported for cache hits, a few sessions per script call. */
export async function touchSessions(
  link: RedisLink,
  { uses, ...call }: TouchCall,
): Promise<readonly ValidationOutcome[]> {
  return await inSteps(uses, async (part) => await touchStep(link, { ...call, uses: part }));
}

async function touchStep(
  link: RedisLink,
  { partition, uses, tenantIds }: TouchCall,
): Promise<readonly ValidationOutcome[]> {
  const { keys } = link;
  const reply = await link.run("touch_sessions", {
    partition,
    attempt: "record session activity",
    weight: uses.length,
    keys: [
      keys.head(partition),
      ...uses.map(({ sessionId }) => keys.session(partition, sessionId)),
    ],
    args: [
      uses.map(({ tokenDigest }) => tokenDigest).join(""),
      // The leading "-" keeps an empty tenant list from being read as "any tenant".
      tenantIds === undefined ? "" : ["-", ...tenantIds.map(keys.tenant)].join(" "),
      ...uses.map(({ idleForMs, tenantId }) => {
        const ageMs = Math.max(0, Math.trunc(idleForMs));
        return tenantId === undefined ? ageMs : `${ageMs} ${keys.tenant(tenantId)}`;
      }),
    ],
  });
  const outcomes = toBytes(reply);
  return uses.map((_, index) => decodeOutcome(outcomes[index]));
}
