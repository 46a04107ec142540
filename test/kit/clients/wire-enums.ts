/** Returns the names and numbers of a generated enum in order, without UNRECOGNIZED. */
export function enumMembers(
  members: Readonly<Record<string, string | number>>,
): [string, number][] {
  return Object.entries(members).filter(
    (entry): entry is [string, number] => typeof entry[1] === "number" && entry[1] >= 0,
  );
}

/** Returns the name that our code gives a member of the contract: `USER_LOGOUT` is `user-logout`. */
export function internalName(member: string): string {
  return member.toLowerCase().replaceAll("_", "-");
}
