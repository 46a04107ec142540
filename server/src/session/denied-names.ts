/*
 * Keeps secrets out of attributes by their names. An attribute is told to every service that
 * validates the session, and stands in its cache: no place for a password or a card number (S-13).
 */

/**
 * The names that are denied where the configuration lists none. No token is among them: a service
 * that talks to others on behalf of a user keeps theirs here.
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

/** Words that turn a name into a statement about a secret, as in `user_has_password`. */
const PREDICATES = "ha(?:s|ve|d)|is|was|must|should|needs?|requires?|uses|with(?:out)?|via|since";
/** Words that do so only at the start: `use_password` is a flag, `single_use_password` is not. */
const COMMANDS =
  "can|force|use|show|hide|ask|prompt|skip|allow|enable|no|remember|forgot|change|update|reset";
const STATEMENT = new RegExp(
  `(?:^| )(?:${PREDICATES}) |^(?:${COMMANDS}) |^(?:${PREDICATES}|${COMMANDS})+$`,
);

/** The names that no new attribute may have. */
export interface DeniedNames {
  /** By their letters, as `lettersOf` reads them. */
  readonly names: ReadonlyMap<string, string>;
  /** True if a name that only mentions one of them, such as `has_password`, is allowed. */
  readonly allowsMentions: boolean;
}

/** Prepares a configured list, which has no exceptions, or else the default list. */
export function denyNames(configured?: readonly string[]): DeniedNames {
  const names = new Map((configured ?? DENIED_NAMES).map((name) => [lettersOf(name), name]));
  return { names, allowsMentions: configured === undefined };
}

/**
 * Finds the denied name that the name of an attribute ends with. Only letters are compared, and
 * without their case and accents, so `Card-Number`, `payment/cardNumber2` and `CARD_NUMBER` are one
 * name. `password_changed_at` ends with another one, and is no secret.
 */
export function findDeniedName(attribute: string, denied: DeniedNames): string | undefined {
  const letters = lettersOf(attribute);
  for (const [end, name] of denied.names) {
    if (letters.endsWith(end) && !(denied.allowsMentions && isMention(attribute, name))) {
      return name;
    }
  }
  return undefined;
}

/** True if an attribute that ends with the letters of a denied name does not name that secret. */
function isMention(attribute: string, denied: string): boolean {
  const words = wordsOf(attribute.split("/").at(-1) ?? "");
  const { length } = lettersOf(denied);
  let [taken, count] = ["", 0];
  for (; taken.length < length && words.length > 0; count += 1) taken = (words.pop() ?? "") + taken;
  const glued = taken.slice(0, Math.max(0, taken.length - length));
  // The letters meet by chance across words, as `ssn` does in `address_n`.
  if (glued !== "" && count > denied.split(" ").length) return true;
  return STATEMENT.test([...words, glued].join(" "));
}

/** Splits `mustChangePassword` and `MUST_CHANGE_PASSWORD` into the same words. */
function wordsOf(name: string): string[] {
  const parts = name.split(/[^\p{L}\p{M}]|(?<=\p{Ll})(?=\p{Lu})/u);
  return parts.map(lettersOf).filter((word) => word !== "");
}

/** The letters of a name, as names are compared. */
export function lettersOf(name: string): string {
  return name.normalize("NFKD").toLowerCase().replaceAll(/\P{L}/gu, "");
}
