import { ForeignSession, type Timestamp } from "@coatcheck/proto";

import { millisToDuration, millisToTimestamp } from "../../codec/convert.js";
import { type Fields, fieldsOf, instantAt, nameAt, textAt } from "./fields.js";
import type { ForeignRecord } from "./foreign-redis.js";
import { type Format, FORMATS } from "./formats.js";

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
export interface Mapping {
  readonly format: keyof typeof FORMATS;
  /** Paths, by the fact that they lead to. */
  readonly map?: Readonly<Partial<Record<Fact, string>>>;
  /** Paths, by the name of the attribute. Nothing else is copied. */
  readonly attribute?: Readonly<Record<string, string>>;
  /** The TTL that the old store gives a session at each use, in ms. Undefined: the TTL is its end. */
  readonly sliding?: number;
  /** The path of a value that only those sessions have which are to be left out. */
  readonly unless?: string;
  readonly anonymous?: boolean;
  readonly policy?: string;
  readonly client?: string;
  readonly origin: string;
}

/** Makes the item of an import, or says why the record is left out. Throws `UnreadableError`. */
export function mapRecord(
  record: ForeignRecord,
  mapping: Mapping,
): ForeignSession | "anonymous" | "skipped" {
  const format: Format = FORMATS[mapping.format];
  const fields = fieldsOf(record, format.isSerialized === true);
  const { map = {} } = mapping;
  function name(fact: Fact): string {
    return map[fact] === undefined ? "" : nameAt(fields, map[fact]);
  }
  function instant(fact: Fact): number | undefined {
    return map[fact] === undefined ? undefined : instantAt(fields, map[fact]);
  }
  if (mapping.unless !== undefined && fields(mapping.unless) !== undefined) return "skipped";
  const subject = map.subject === undefined ? format.subject(fields) : name("subject");
  if (subject === "" && mapping.anonymous !== true) return "anonymous";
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
      actor: name("actor"),
      authenticatedAt: earliest(instant("authenticated_at")),
      device: {
        id: name("device.id"),
        name: name("device.name"),
        ipAddress: name("device.ip_address"),
        userAgent: name("device.user_agent"),
      },
      attributes: attributesOf(fields, mapping),
      lifetime: {
        idleTimeout: slidingMs === undefined ? undefined : millisToDuration(slidingMs),
        notAfter: earliest(instant("not_after"), slidingMs === undefined ? atMs : undefined),
      },
    },
  });
}

function attributesOf(fields: Fields, { attribute = {} }: Mapping): Map<string, string> {
  const attributes = new Map<string, string>();
  for (const [name, path] of Object.entries(attribute)) {
    const text = textAt(fields, path);
    if (text !== undefined) attributes.set(name, text);
  }
  return attributes;
}

function earliest(...instantsMs: readonly (number | undefined)[]): Timestamp | undefined {
  const known = instantsMs.filter((atMs) => atMs !== undefined);
  return known.length === 0 ? undefined : millisToTimestamp(Math.min(...known));
}
