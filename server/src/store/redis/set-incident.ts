import type { SetIncidentCommand, SetIncidentResult } from "../incident.js";
import type { RedisLink } from "./connection/redis-link.js";
import { ReplyList } from "./scripts/reply.js";

/** Sets the incident mode of a partition. */
export async function setIncident(
  link: RedisLink,
  command: SetIncidentCommand,
): Promise<SetIncidentResult> {
  const { partition } = command;
  const reply = new ReplyList(
    await link.run("set_incident", {
      partition,
      attempt: "set the incident mode",
      keys: [link.keys.head(partition)],
      args: [
        JSON.stringify({
          lasts: command.lastsMs,
          staleness: command.maxStalenessMs,
          caching: command.stopCaching,
          creating: command.stopCreating,
          rank: command.rank,
          leads: command.leads,
          event: command.eventId,
          ...link.auditArgument(command.audit, command.reasonAdmin),
        }),
      ],
    }),
  );
  link.knowledge.incidents.note(partition, { rank: reply.number(2), mode: reply.text(3) });
  await link.knowledge.saved?.();
  const endsAtMs = reply.number(0);
  return {
    endsAtMs: endsAtMs === 0 ? undefined : endsAtMs,
    leaseMaxMs: reply.number(1),
    rank: reply.number(2),
  };
}
