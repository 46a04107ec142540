import { type DeniedNames, findDeniedName } from "../../session/denied-names.ts";
import {
  ANONYMOUS_ATTRIBUTE_BYTES_MAX,
  ATTRIBUTE_BYTES_MAX,
  ATTRIBUTES_MAX,
  DEFAULT_POLICY,
  PRIVATE_ATTRIBUTE_BYTES_MAX,
} from "../../session/policy.ts";
import { afterLogin, afterUpdate, withoutDigests } from "../../session/replaced-values.ts";
import { invalidField, utf8Bytes } from "../validation/field-rules.ts";
import { policyNameOf, type SessionContext } from "./session-context.ts";

/*
 * Applies a request's changes to attributes, under the current limits of the session's policy.
 *
 * A session can be above a limit, because the limit was lowered or a login changed its policy. A
 * change is therefore refused only if it also increases the quantity that is above the limit.
 */

type Attributes = ReadonlyMap<string, string>;

const NONE: Attributes = new Map();

/** A requested change to the attributes, or to the private attributes, of one session. */
interface Change {
  /** The session's policy. If it is no longer configured, the default limits apply. */
  readonly policy: string;
  /** The request field that holds `set`. */
  readonly field: string;
  /** The stored or inherited attributes, if any. */
  readonly before?: Attributes;
  readonly set: Attributes;
  readonly remove?: readonly string[];
}

/** The limits on one kind of attributes. */
interface Limits {
  readonly count: number;
  readonly bytes: number;
  /** The policy key that sets `bytes`. */
  readonly bytesKey: string;
  /** The highest value of that key. */
  readonly bytesMax: number;
  readonly isAnonymous?: boolean;
}

/** Returns the attributes after the change, or throws if they break a rule. */
export function changeAttributes(
  { policies, deniedAttributes }: SessionContext,
  change: Change & { readonly subject: string },
): Map<string, string> {
  const policy = policies.get(policyNameOf(change.policy)) ?? DEFAULT_POLICY;
  const isAnonymous = change.subject === "";
  const after = apply(change, {
    count: policy.maxAttributes,
    bytes: Math.min(
      policy.maxAttributeBytes,
      isAnonymous ? ANONYMOUS_ATTRIBUTE_BYTES_MAX : Infinity,
    ),
    bytesKey: "max_attribute_bytes",
    bytesMax: ATTRIBUTE_BYTES_MAX,
    isAnonymous,
  });
  if (!(policy.allowSecretNames && deniedAttributes.isBuiltIn)) {
    refuseDeniedNames(change.field, change.set, deniedAttributes);
  }
  return after;
}

/** Returns the private attributes that a new session stores, or throws if they break a rule. */
export function changePrivateAttributes(
  context: SessionContext,
  change: Change,
): Map<string, string> {
  return afterLogin(change.before ?? NONE, applyPrivate(context, change), change.set);
}

/** Returns the private attributes that an update stores, or throws if they break a rule. */
export function updatePrivateAttributes(
  context: SessionContext,
  change: Change,
): Map<string, string> {
  return afterUpdate(change.before ?? NONE, applyPrivate(context, change));
}

function applyPrivate({ policies }: SessionContext, change: Change): Map<string, string> {
  const policy = policies.get(policyNameOf(change.policy)) ?? DEFAULT_POLICY;
  const bytesKey = "max_private_attribute_bytes";
  if (policy.maxPrivateAttributeBytes === 0 && change.set.size > 0) {
    throw invalidField(
      change.field,
      "empty unless private attributes are enabled",
      `they are disabled; once every authority instance supports them, set ${settingOf(change, bytesKey)}` +
        " in the authority's configuration, for example to 8192",
    );
  }
  const limits = { count: policy.maxAttributes, bytes: policy.maxPrivateAttributeBytes, bytesKey };
  const before = withoutDigests(change.before ?? NONE);
  return apply({ ...change, before }, { ...limits, bytesMax: PRIVATE_ATTRIBUTE_BYTES_MAX });
}

function apply(change: Change, limits: Limits): Map<string, string> {
  const { before = NONE, set, remove = [] } = change;
  const after = new Map(before);
  for (const key of remove) after.delete(key);
  for (const [key, value] of set) after.set(key, value);
  const bytes = bytesOf(after);
  const isTooLarge = bytes > limits.bytes && bytes > bytesOf(before);
  if (!isTooLarge && after.size <= Math.max(limits.count, before.size)) return after;

  const [key, max] = isTooLarge
    ? [limits.bytesKey, limits.bytesMax]
    : ["max_attributes", ATTRIBUTES_MAX];
  const remedy =
    isTooLarge && limits.isAnonymous === true && bytes > ANONYMOUS_ATTRIBUTE_BYTES_MAX
      ? `give the session a subject, because no policy allows an anonymous session more than ${ANONYMOUS_ATTRIBUTE_BYTES_MAX} bytes`
      : `raise ${settingOf(change, key)} (at most ${max}) in the authority's configuration`;
  const count = after.size === 1 ? "1 attribute" : `${after.size} attributes`;
  throw invalidField(
    change.field,
    `small enough to keep the session within ${limits.count} attributes and ${limits.bytes} ` +
      "bytes of keys and values in total",
    `the session would have ${count} and ${bytes} bytes; remove or shorten attributes, or ${remedy}`,
  );
}

function settingOf({ policy }: Change, key: string): string {
  return `policies.${policyNameOf(policy)}.${key}`;
}

function bytesOf(attributes: Attributes): number {
  let bytes = 0;
  for (const [key, value] of attributes) bytes += utf8Bytes(key) + utf8Bytes(value);
  return bytes;
}

/**
 * Rejects attributes whose names suggest that they hold a secret (S-13). The error quotes the
 * configured denied name, but nothing from the request.
 */
function refuseDeniedNames(
  field: string,
  attributes: ReadonlyMap<string, string>,
  denied: DeniedNames,
): void {
  for (const name of attributes.keys()) {
    const found = findDeniedName(name, denied);
    if (found !== undefined) {
      throw invalidField(
        field,
        "limited to names that denied_attributes allows",
        `one name ends in ${JSON.stringify(found)}, which suggests a secret; do not store secrets in a session`,
      );
    }
  }
}
