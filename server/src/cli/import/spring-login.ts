// Determines the logged-in user of a Spring session, as Spring Security would. A serialized object
// has fields but no methods, so the results of getName() and isAuthenticated() can be inferred only
// for Spring's own classes.

import { type Fields, member, nameOf } from "./fields.ts";
import { JavaObject } from "./java-stream.ts";
import { UnreadableError } from "./unreadable.ts";

/** The user of a session, and the user who impersonates them. An empty string means none. */
export interface Login {
  readonly subject: string;
  readonly actor: string;
}

/** The import options with which the operator describes how to recognize a login. */
export interface LoginRules {
  readonly map?: { readonly subject?: string; readonly actor?: string };
  /** The application's own `Authentication` classes that stand for a complete login. */
  readonly loginClass?: readonly string[];
  /** A complete login has at least one of these granted authorities. */
  readonly requireRole?: readonly string[];
}

const NO_LOGIN: Login = { subject: "", actor: "" };

const CONTEXT = "sessionAttr:SPRING_SECURITY_CONTEXT";
const WITHIN_AUTHENTICATION = ".authentication.";
const INDEX_NAME =
  "sessionAttr:org.springframework.session.FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME";

const PACKAGE = "org.springframework.security.";
const CONTEXT_CLASS = `${PACKAGE}core.context.SecurityContextImpl`;
const ANONYMOUS = `${PACKAGE}authentication.AnonymousAuthenticationToken`;
const OAUTH2 = `${PACKAGE}oauth2.client.authentication.OAuth2AuthenticationToken`;
const SAML = `${PACKAGE}saml2.provider.service.authentication.Saml2Authentication`;
const JWT = `${PACKAGE}oauth2.server.resource.authentication.JwtAuthenticationToken`;
const SWITCH_USER = `${PACKAGE}web.authentication.switchuser.SwitchUserGrantedAuthority`;

/**
 * Authentication classes that need Java serialization. Spring has no JSON mapping for them, and by
 * default rejects a JSON session that contains one.
 */
const JAVA_ONLY_CLASSES = new Set([
  JWT,
  `${PACKAGE}authentication.ott.OneTimeTokenAuthenticationToken`,
  `${PACKAGE}oauth2.server.resource.authentication.BearerTokenAuthentication`,
]);

/**
 * The recognized security context and authentication classes. The empty string stands for JSON that
 * has no class name.
 */
const LOGIN_CLASSES = new Set([
  ...["", CONTEXT_CLASS, OAUTH2, SAML, ...JAVA_ONLY_CLASSES],
  `${PACKAGE}authentication.UsernamePasswordAuthenticationToken`,
  `${PACKAGE}authentication.RememberMeAuthenticationToken`,
  `${PACKAGE}web.authentication.preauth.PreAuthenticatedAuthenticationToken`,
]);

/**
 * Functions that read a principal's name, by exact class name. Subclasses are not matched, because
 * they may override the getter.
 */
const PRINCIPALS = new Map<string, (principal: unknown) => unknown>([
  [`${PACKAGE}core.userdetails.User`, (user) => member(user, "username")],
  [`${PACKAGE}ldap.userdetails.LdapUserDetailsImpl`, (user) => member(user, "username")],
  [`${PACKAGE}oauth2.core.user.DefaultOAuth2User`, nameAttributeOf],
  [`${PACKAGE}oauth2.core.oidc.user.DefaultOidcUser`, nameAttributeOf],
  [`${PACKAGE}oauth2.core.DefaultOAuth2AuthenticatedPrincipal`, (user) => member(user, "name")],
  [
    `${PACKAGE}saml2.provider.service.authentication.DefaultSaml2AuthenticatedPrincipal`,
    (user) => member(user, "name"),
  ],
]);

/** Matches role names commonly given to a user who has not yet completed a second login step. */
const INTERIM_ROLE =
  /PRE_?(?:AUTH|VERIF|2FA|MFA|OTP)|(?:2FA|MFA|OTP|FACTOR)\w{0,20}(?:REQUIRED|PENDING)|PARTIAL(?:LY)?_AUTH|ROLE_CHANGE_PASSWORD/i;

/**
 * Returns a session's user and impersonator. Throws an `UnreadableError` if either is uncertain.
 */
export function springLogin(fields: Fields, rules: LoginRules): Login {
  const context = contextField(fields, rules);
  if (context === undefined) return loginWithoutSecurity(fields, rules);
  const token = fields.get(`${context}.authentication`);
  if (token === undefined || !isComplete(token, rules)) return NO_LOGIN;
  refuseUnknownClass(fields.get(context), rules);
  const path = rules.map?.subject;
  const subject = path === undefined ? requiredName(token) : fields.name(path);
  if (subject === "") {
    throw new UnreadableError(`a user is logged in, but ${path ?? "the principal"} has no name`);
  }
  if (path === INDEX_NAME && subject !== (knownName(token) ?? subject)) {
    throw new UnreadableError(
      "the name in the attribute PRINCIPAL_NAME_INDEX_NAME differs from that of the logged-in user",
    );
  }
  return { subject, actor: actorOf(fields, token, rules) };
}

/**
 * Returns the name of the hash field for the security context, or undefined if the session shows no
 * sign of Spring Security.
 */
function contextField(fields: Fields, { map }: LoginRules): string | undefined {
  const { hashFields } = fields;
  if (hashFields.includes(CONTEXT)) return CONTEXT;
  // An application can rename the context attribute. The `--map subject` path then starts with the
  // new name.
  const [renamed = "", inner] = map?.subject?.split(WITHIN_AUTHENTICATION) ?? [];
  if (inner !== undefined && classOf(fields.get(renamed)) === CONTEXT_CLASS) return renamed;
  const usesSpringSecurity = hashFields.some((name) =>
    name.startsWith("sessionAttr:SPRING_SECURITY_"),
  );
  return usesSpringSecurity ? CONTEXT : undefined;
}

function loginWithoutSecurity(fields: Fields, { map, requireRole }: LoginRules): Login {
  if (requireRole !== undefined) return NO_LOGIN;
  if (map?.subject !== undefined) return { subject: fields.name(map.subject), actor: "" };
  if (fields.get(INDEX_NAME) === undefined) return NO_LOGIN;
  throw new UnreadableError(
    "the session has a principal name but no security context; if that name proves a login " +
      `in your application, add --map subject=${INDEX_NAME}`,
  );
}

function isComplete(token: unknown, rules: LoginRules): boolean {
  const type = classOf(token);
  // The JSON of OAuth2 and SAML logins omits the `authenticated` flag, and Spring deserializes them
  // as authenticated.
  const isAuthenticated = member(token, "authenticated") ?? [OAUTH2, SAML].includes(type);
  if (isAuthenticated !== true || type === ANONYMOUS) return false;
  const roles = authoritiesOf(token).map(roleOf);
  if (rules.requireRole?.some((role) => roles.includes(role)) === false) return false;
  refuseUnknownClass(token, rules);
  if (rules.requireRole === undefined && roles.some((role) => INTERIM_ROLE.test(role))) {
    throw new UnreadableError(
      "a role suggests that the login is not complete; name a role that only complete logins " +
        "have with --require-role",
    );
  }
  return true;
}

function refuseUnknownClass(value: unknown, { loginClass = [] }: LoginRules): void {
  const type = classOf(value);
  const isDeserializable = value instanceof JavaObject || !JAVA_ONLY_CLASSES.has(type);
  if ((LOGIN_CLASSES.has(type) && isDeserializable) || loginClass.includes(type)) return;
  throw new UnreadableError(
    `cannot tell whether ${printableClassOf(value)} is a complete login; if it always is, ` +
      "name it with --login-class",
  );
}

/** Returns the user who switched to this one with `SwitchUserFilter`, or "". */
function actorOf(fields: Fields, token: unknown, { map = {} }: LoginRules): string {
  const [authority, ...more] = authoritiesOf(token).filter(isSwitch);
  if (authority === undefined) return "";
  const mapped = map.actor === undefined ? "" : fields.name(map.actor);
  if (mapped !== "") return mapped;
  const source = member(authority, "source");
  const isSimple = more.length === 0 && !authoritiesOf(source).some(isSwitch);
  const actor = isSimple ? nameLikeSubject(source, map.subject) : undefined;
  if (actor !== undefined && actor !== "") return actor;
  throw new UnreadableError(
    "the session is an impersonation, and the name of its actor is uncertain; " +
      "say where it is with --map actor=<path>",
  );
}

/**
 * Reads the impersonator's name in the same way as the subject's, so that both are the same kind of
 * id.
 */
function nameLikeSubject(source: unknown, subjectPath: string | undefined): string | undefined {
  if (subjectPath === undefined) return knownName(source);
  const names = subjectPath.split(WITHIN_AUTHENTICATION)[1]?.split(".");
  if (names === undefined) return undefined;
  return nameOf(unboxed(names.reduce(member, source)) ?? "", "the impersonator's name");
}

function isSwitch(authority: unknown): boolean {
  return classOf(authority) === SWITCH_USER || roleOf(authority) === "ROLE_PREVIOUS_ADMINISTRATOR";
}

function requiredName(token: unknown): string {
  const name = knownName(token);
  if (name !== undefined) return name;
  const owner = LOGIN_CLASSES.has(classOf(token)) ? member(token, "principal") : token;
  throw new UnreadableError(
    `cannot tell which field of ${printableClassOf(owner)} is the user's name; ` +
      `add --map subject=${CONTEXT}.authentication.principal.<field>`,
  );
}

/** Returns the result of `getName()`, or undefined if a class of the application computes it. */
function knownName(token: unknown): string | undefined {
  if (!LOGIN_CLASSES.has(classOf(token))) return undefined;
  const principal = member(token, classOf(token) === JWT ? "name" : "principal");
  const name = PRINCIPALS.get(classOf(principal))?.(principal) ?? unboxed(principal);
  return typeof name === "object" ? undefined : nameOf(name ?? "", "the principal's name");
}

function nameAttributeOf(user: unknown): unknown {
  const key = nameOf(member(user, "nameAttributeKey"), "nameAttributeKey");
  // The JSON of an OIDC user has no attributes. The claims of its ID token override the user info.
  const sources = [
    member(user, "attributes"),
    ...["idToken", "userInfo"].map((part) => member(member(user, part), "claims")),
  ];
  const values = sources.map((map) => member(entriesOf(map), key));
  return unboxed(values.find((value) => value !== undefined));
}

function entriesOf(map: unknown): unknown {
  let inner = map;
  // Older Java versions add a wrapper each time a map is made unmodifiable, so unwrap repeatedly.
  for (let wrappers = 0; wrappers < 4; wrappers += 1) inner = member(inner, "m") ?? inner;
  return map instanceof JavaObject ? member(inner, "obj") : map;
}

/** Unwraps a boxed Java `Long` or `Integer`, or Jackson's form `["java.lang.Long", 1]`. */
function unboxed(value: unknown): unknown {
  if (/^java\.lang\.(?:Long|Integer)$/.test(classOf(value))) return member(value, "value");
  return Array.isArray(value) && value[0] === "java.lang.Long" ? value[1] : value;
}

function authoritiesOf(token: unknown): readonly unknown[] {
  const stored = member(token, "authorities") ?? [];
  if (classOf(stored) === "java.util.Collections$EmptyList") return [];
  // Java wraps a list in an unmodifiable one, and Jackson writes ["<class>", [...]].
  const candidates = [member(member(stored, "list"), "list"), member(stored, "1"), stored];
  const list: unknown = candidates.find((candidate) => Array.isArray(candidate));
  if (Array.isArray(list)) return list;
  throw new UnreadableError("the granted authorities of the login cannot be read");
}

function roleOf(authority: unknown): string {
  const names = [authority, ...["authority", "role", "name"].map((key) => member(authority, key))];
  return names.find((name) => typeof name === "string")?.slice(0, 256) ?? "";
}

function classOf(value: unknown): string {
  const name = value instanceof JavaObject ? value.className : member(value, "@class");
  return typeof name === "string" ? name : "";
}

function printableClassOf(value: unknown): string {
  return /^[\w$.]{1,200}$/.test(classOf(value)) ? classOf(value) : "the stored object";
}
