import { ForeignSession, type Timestamp } from "@coatcheck/proto";

import { millisToDuration, millisToTimestamp } from "../../codec/convert.js";
import { Fields } from "./fields.js";
import { type Format, FORMATS } from "./formats.js";
import type { ForeignRecord } from "./record-reader.js";
import type { LoginRules } from "./spring-login.js";
import { UnreadableError } from "./unreadable.js";

/** The facts of a session that can be taken from a foreign one. */
export const FACTS = [
  "subject",
  "actor",
  "authenticated_at",
  "not_after",
  "device.id",
  "device.name",
  "device.ip_address",
  "device.user_agent",
] as const;

type Fact = (typeof FACTS)[number];

/** The way from a foreign session to one of ours, as the command line gives it. */
export interface Mapping extends LoginRules {
  readonly format: keyof typeof FORMATS;
  /** Paths, by the fact that they lead to. */
  readonly map?: Readonly<Partial<Record<Fact, string>>>;
  /** Paths, by the name of the attribute. Nothing else is copied. */
  readonly attribute?: Readonly<Record<string, string>>;
  /** The TTL that the old store gives a session at each use, in ms. Undefined: the TTL is its end. */
  readonly sliding?: number;
  /** A session that has a value at any of these paths is left out. */
  readonly unless?: string | readonly string[];
  readonly anonymous?: boolean;
  readonly policy?: string;
  readonly client?: string;
  readonly origin: string;
}

/** Opens a record in the format of a mapping. */
export function fieldsOf(record: ForeignRecord, mapping: Mapping): Fields {
  const format: Format = FORMATS[mapping.format];
  return new Fields(record, format.isSerialized === true);
}

/**
 * Makes the item of an import, or says why the record is left out. Throws `UnreadableError`.
 *
 * @param onZoneless called with the path of each date that has no time zone.
 */
export function mapRecord(
  record: ForeignRecord,
  mapping: Mapping,
  onZoneless?: (path: string) => void,
): ForeignSession | "anonymous" | "skipped" {
  const format: Format = FORMATS[mapping.format];
  const fields = fieldsOf(record, mapping);
  const { map = {}, unless = [] } = mapping;
  function name(fact: Fact): string {
    return map[fact] === undefined ? "" : fields.name(map[fact]);
  }
  function label(fact: Fact): string {
    return map[fact] === undefined ? "" : fields.label(map[fact]);
  }
  function instant(fact: Fact): number | undefined {
    if (map[fact] === undefined) return undefined;
    const parsed = fields.instant(map[fact]);
    if (parsed?.hasZone === false) onZoneless?.(map[fact]);
    // An unknown time of login satisfies no requirement, but an unknown end would extend a session.
    if (parsed !== undefined || fact !== "not_after") return parsed?.atMs;
    throw new UnreadableError(
      `${map[fact]} has no value, so the session's expiry (not_after) is unknown`,
    );
  }
  if ([unless].flat().some((path) => fields.get(path) !== undefined)) return "skipped";
  const { subject, actor } = format.login(fields, mapping);
  if (subject === "" && mapping.anonymous !== true) return "anonymous";
  for (const path of [unless, map.actor ?? []].flat()) refuseHiddenMarker(fields, path);
  const { atMs, slidingMs = mapping.sliding } = format.expiry?.(fields, record.expiresAtMs) ?? {
    atMs: record.expiresAtMs,
  };
  return ForeignSession.create({
    foreignId: record.id,
    idleExpiresAt: slidingMs === undefined ? undefined : earliest(atMs),
    session: {
      subject,
      policy: mapping.policy ?? "",
      clientId: mapping.client ?? "",
      origin: mapping.origin,
      actor: actor === "" ? name("actor") : actor,
      authenticatedAt: earliest(instant("authenticated_at")),
      device: {
        id: name("device.id"),
        name: label("device.name"),
        ipAddress: label("device.ip_address"),
        userAgent: label("device.user_agent"),
      },
      attributes: attributesOf(fields, mapping),
      lifetime: {
        idleTimeout: slidingMs === undefined ? undefined : millisToDuration(slidingMs),
        notAfter: earliest(instant("not_after"), slidingMs === undefined ? atMs : undefined),
      },
    },
  });
}

/** A plain value on a marker's path may hold it in another form, such as JSON within a string. */
function refuseHiddenMarker(fields: Fields, path: string): void {
  const { value = "", missing } = fields.locate(path);
  if (missing === undefined || typeof value === "object" || value === "" || value === false) return;
  throw new UnreadableError(
    `the path ${path} cannot be checked, because one of its parent values is not an object`,
  );
}

function attributesOf(fields: Fields, { attribute = {} }: Mapping): Map<string, string> {
  const attributes = new Map<string, string>();
  for (const [name, path] of Object.entries(attribute)) {
    const text = fields.text(path);
    if (text !== undefined) attributes.set(name, text);
  }
  return attributes;
}

function earliest(...instantsMs: readonly (number | undefined)[]): Timestamp | undefined {
  const known = instantsMs.filter((atMs) => atMs !== undefined);
  return known.length === 0 ? undefined : millisToTimestamp(Math.min(...known));
}
