type OrUndefined<Members> = { [Name in keyof Members]: Members[Name] | undefined };

/**
 * Marks members that were added to a public type after a release. An object that a program builds,
 * such as a fake, may omit them, but reading one does not yield `undefined`. This is a copy of
 * `Added` in `@coatcheck/proto`, which explains the technique; only the transport may import that
 * package.
 */
export type Added<Members> = Partial<Members> extends OrUndefined<infer Read> ? Read : never;
