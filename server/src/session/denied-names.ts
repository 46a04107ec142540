/*
 * Rejects attribute names that suggest a secret. Attributes are sent to every service that
 * validates the session and are cached there, so they must not hold passwords or card numbers
 * (S-13).
 */

/**
 * The attribute names that are denied by default. Names of tokens are allowed, because a service
 * that calls others on a user's behalf may store that user's tokens in the session.
 */
export const DENIED_NAMES: readonly string[] = [
  "password",
  "password hash",
  "passwd",
  "pwd",
  "passphrase",
  "passcode",
  "card number",
  "cvv",
  "cvc",
  "security code",
  "social security number",
  "ssn",
  "private key",
];

/**
 * Words that make an attribute a flag about a secret instead of the secret itself, as in
 * `user_has_password`.
 */
const PREDICATES = "ha(?:s|ve|d)|is|was|must|should|needs?|requires?|uses|with(?:out)?|via|since";
/**
 * Words that have the same effect only at the start of a name: `use_password` is a flag, but
 * `single_use_password` is a secret.
 */
const COMMANDS =
  "can|force|use|show|hide|ask|prompt|skip|allow|enable|no|remember|forgot|change|update|reset";
const STATEMENT = new RegExp(
  `(?:^| )(?:${PREDICATES}) |^(?:${COMMANDS}) |^(?:${PREDICATES}|${COMMANDS})+$`,
);

/** The names that no new attribute may have. */
export interface DeniedNames {
  /** The denied names, keyed by their normalized form from `lettersOf`. */
  readonly names: ReadonlyMap<string, string>;
  /** True for the default list, and false for a configured one. */
  readonly isBuiltIn: boolean;
}

/**
 * Prepares the configured list, or the default list if there is none. Only the default list allows
 * mentions such as `has_password`.
 */
export function compileDeniedNames(configured?: readonly string[]): DeniedNames {
  const names = new Map((configured ?? DENIED_NAMES).map((name) => [lettersOf(name), name]));
  return { names, isBuiltIn: configured === undefined };
}

/**
 * Returns the denied name that an attribute name ends with, if any. Only letters are compared,
 * ignoring case and accents, so `Card-Number`, `payment/cardNumber2` and `CARD_NUMBER` all match.
 * `password_changed_at` does not match, because it ends with other words.
 */
export function findDeniedName(attribute: string, denied: DeniedNames): string | undefined {
  const letters = lettersOf(attribute);
  for (const [end, name] of denied.names) {
    if (letters.endsWith(end) && !(denied.isBuiltIn && isMention(attribute, name))) {
      return name;
    }
  }
  return undefined;
}

/**
 * True if an attribute name ends with a denied name but does not denote that secret, as in
 * `has_password`.
 */
function isMention(attribute: string, denied: string): boolean {
  const words = wordsOf(attribute.split("/").at(-1) ?? "");
  const { length } = lettersOf(denied);
  let [suffix, count] = ["", 0];
  for (; suffix.length < length && words.length > 0; count += 1)
    suffix = (words.pop() ?? "") + suffix;
  const prefix = suffix.slice(0, Math.max(0, suffix.length - length));
  // The match is a coincidence across a word boundary, like `ssn` in `address_n`.
  if (prefix !== "" && count > denied.split(" ").length) return true;
  return STATEMENT.test([...words, prefix].join(" "));
}

/** Splits `mustChangePassword` and `MUST_CHANGE_PASSWORD` into the same words. */
function wordsOf(name: string): string[] {
  const parts = name.split(/[^\p{L}\p{M}]|(?<=\p{Ll})(?=\p{Lu})/u);
  return parts.map(lettersOf).filter((word) => word !== "");
}

/**
 * Normalizes a name for comparison, keeping only its letters, in lower case and without accents.
 */
export function lettersOf(name: string): string {
  return name.normalize("NFKD").toLowerCase().replaceAll(/\P{L}/gu, "");
}
