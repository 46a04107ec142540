import type { EventTarget, RevocationEvent } from "../../../session/event.ts";
import type { RotationTrigger } from "../../../session/outcome.ts";
import { parseEntity, parseReason } from "./decode-session.ts";
import { decodeRevision, readFields, type ReplyList, toNumber } from "./reply.ts";

const TRIGGERS: readonly RotationTrigger[] = [
  "periodic",
  "login",
  "reauthentication",
  "privilege-change",
  "credential-change",
];

/** Decodes entries of the revocation log from the format that XRANGE returns. */
export function decodeEvents(partition: number, entries: ReplyList): readonly RevocationEvent[] {
  const events: RevocationEvent[] = [];
  for (let at = 0; at < entries.length; at += 1)
    events.push(decodeEvent(partition, entries.list(at)));
  return events;
}

/**
 * Decodes one stream entry, which consists of its id and a list of alternating field names and
 * values.
 */
function decodeEvent(partition: number, entry: ReplyList): RevocationEvent {
  const fields = readFields(entry.list(1));
  const revision = decodeRevision(partition, entry.text(0));
  const target = decodeTarget(fields);
  const createdBeforeMs = target.kind === "tenant" ? target.createdBeforeMs : undefined;
  const kind = fields.get("kind") === "changed" ? "changed" : "revoked";
  const isCutoff = kind === "revoked" && target.kind !== "session" && createdBeforeMs === undefined;
  const cutoff = fields.get("cutoff");
  // A replayed cutoff carries its original revision, so that it revokes the same sessions as
  // before.
  const original = cutoff === undefined ? revision : decodeRevision(partition, cutoff);
  const proof = fields.get("subject_wide") ?? "";
  const unmatched = fields.get("unmatched");
  return {
    revision,
    eventId: fields.get("id") ?? "",
    kind,
    trigger: TRIGGERS.find((trigger) => trigger === fields.get("trigger")),
    target,
    cutoff: isCutoff ? original : undefined,
    tenantId: fields.get("tenant") ?? "",
    reason: parseReason(fields.get("reason")),
    initiatingEntity: parseEntity(fields.get("entity")),
    atMs: toNumber(fields.get("at") ?? ""),
    ...(fields.has("device") && { deviceDigest: fields.get("device") }),
    ...(fields.has("subject_wide") && { isSubjectWide: true }),
    ...(unmatched !== undefined && { unmatched: JSON.parse(unmatched) as object }),
    ...(proof.startsWith("{") && { proof: JSON.parse(proof) as RevocationEvent["proof"] }),
  };
}

function decodeTarget(fields: ReadonlyMap<string, string>): EventTarget {
  const targetKind = fields.get("on");
  switch (targetKind) {
    case "session":
      return { kind: "session", sessionId: fields.get("session") ?? "" };
    case "subject": {
      const except = fields.get("except") ?? "";
      return {
        kind: "subject",
        subject: fields.get("subject") ?? "",
        except: except === "" ? [] : [except],
      };
    }
    case "tenant": {
      const before = fields.get("before") ?? "";
      return {
        kind: "tenant",
        clientId: fields.get("client") ?? "",
        createdBeforeMs: before === "" ? undefined : toNumber(before),
      };
    }
    case "all":
      return { kind: "all" };
    case undefined:
    default:
      throw new TypeError(
        `An event in the revocation log has the unknown target type ${JSON.stringify(targetKind)}`,
      );
  }
}
