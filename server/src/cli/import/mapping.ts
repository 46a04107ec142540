import { ForeignSession, type Timestamp } from "@coatcheck/proto";

import { millisToDuration, millisToTimestamp } from "../../session/codec/convert.ts";
import { Fields } from "./fields.ts";
import { type Format, FORMATS } from "./formats.ts";
import type { MAPPABLE_FIELDS } from "./names.ts";
import type { ForeignRecord } from "./record-reader.ts";
import type { LoginRules } from "./spring-login.ts";
import { UnreadableError } from "./unreadable.ts";

type MappableField = (typeof MAPPABLE_FIELDS)[number];

/** The command-line options that say how to convert a source session to a Coatcheck session. */
export interface Mapping extends LoginRules {
  readonly format: keyof typeof FORMATS;
  /** The source path of each mapped session field. */
  readonly map?: Readonly<Partial<Record<MappableField, string>>>;
  /** The source path of each attribute. No other values are copied. */
  readonly attribute?: Readonly<Record<string, string>>;
  /** The source store's idle timeout, in ms. If undefined, the key's TTL is the absolute expiry. */
  readonly sliding?: number;
  /** A session that has a value at any of these paths is left out. */
  readonly unless?: string | readonly string[];
  readonly anonymous?: boolean;
  readonly policy?: string;
  readonly client?: string;
  readonly origin: string;
}

/** Returns a reader for a record's fields, in the mapping's format. */
export function fieldsOf(record: ForeignRecord, mapping: Mapping): Fields {
  const format: Format = FORMATS[mapping.format];
  return new Fields(record, format.isSerialized === true);
}

/**
 * Converts a record to an ImportSessions item, or returns the reason for skipping it. Throws an
 * `UnreadableError` if the record is refused.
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
  function name(field: MappableField): string {
    return map[field] === undefined ? "" : fields.name(map[field]);
  }
  function label(field: MappableField): string {
    return map[field] === undefined ? "" : fields.label(map[field]);
  }
  function instant(field: MappableField): number | undefined {
    if (map[field] === undefined) return undefined;
    const parsed = fields.instant(map[field]);
    if (parsed?.hasZone === false) onZoneless?.(map[field]);
    // A missing login time is safe, because it satisfies no requirement. A missing expiry would
    // extend the session.
    if (parsed !== undefined || field !== "not_after") return parsed?.atMs;
    throw new UnreadableError(
      `${map[field]} has no value, so the session's expiry (not_after) is unknown`,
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

/**
 * Refuses a record if a `--unless` or actor path runs into a scalar value, which could hide the
 * marker in another encoding, such as JSON inside a string.
 */
function refuseHiddenMarker(fields: Fields, path: string): void {
  const { value = "", missing } = fields.locate(path);
  if (missing === undefined || typeof value === "object" || value === "" || value === false) return;
  throw new UnreadableError(
    `the path ${path} cannot be checked, because one of its parent values is not an object`,
  );
}

function attributesOf(fields: Fields, mapping: Mapping): Map<string, string> {
  const { attribute = {} } = mapping;
  const format: Format = FORMATS[mapping.format];
  const attributes = new Map<string, string>();
  // The SDK and the edge give such a session a cookie without an expiry.
  if (format.endsWithBrowser?.(fields) === true) attributes.set("coatcheck.persistent", "false");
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
