import { argumentError } from "../base/invalid-argument.ts";
import { settingsOf, timeoutOf } from "./old-settings.ts";
import type { OldStore, SessionOptions } from "./options.ts";
import { IDLE_MAX_MS, idleTimeoutOf } from "./session-data.ts";

type Protection = NonNullable<SessionOptions["acknowledgeDropped"]>[number];

const REPLACEMENTS: Readonly<Record<Protection, string>> = {
  ttlFunction:
    "ttl function. Set req.session.cookie.maxAge, or return idleTimeoutMs from the login option",
  disableTouch:
    "disableTouch. Select requests with the passive option, or return absoluteTimeoutMs from the login option",
  encryption:
    "encryption (crypto, cryptoAdapter or secret). Turn on encryption at rest in the authority",
};

/** Throws if Coatcheck would drop a protection of the old store, and warns of its other options. */
export function checkOldStore(store: OldStore, options: SessionOptions): void {
  const dropped = protectionsOf(store);
  const open = dropped.filter((name) => options.acknowledgeDropped?.includes(name) !== true);
  if (open.length > 0) {
    const advice = open.map(
      (name) => `Coatcheck cannot apply the old store's ${REPLACEMENTS[name]}.`,
    );
    throw argumentError(
      "store",
      `Invalid store: ${advice.join(" ")} Then set acknowledgeDropped: ${JSON.stringify(dropped)} in the middleware's options`,
    );
  }
  for (const warning of [timeoutWarning(store, options), ...otherWarnings(store)])
    if (warning !== undefined) process.emitWarning(warning);
}

function protectionsOf(store: OldStore): Protection[] {
  const { ttl, disableTTL, disableTouch, secret, cryptoAdapter, crypto } = settingsOf(store);
  const neverExpires = Boolean(disableTTL);
  const secrets = [secret, cryptoAdapter, (Object(crypto) as { secret?: unknown }).secret];
  return [
    !neverExpires && typeof ttl === "function" && ("ttlFunction" as const),
    !neverExpires && Boolean(disableTouch) && ("disableTouch" as const),
    secrets.some(Boolean) && ("encryption" as const),
  ].filter((name) => name !== false);
}

/** Gives the setting that keeps the store's timeout: now if it is longer, and otherwise without the store. */
function timeoutWarning(store: OldStore, options: SessionOptions): string | undefined {
  const timeout = timeoutOf(store);
  if (timeout === undefined) return undefined;
  const { option, overridesCookie } = timeout;
  const ms = idleTimeoutOf(timeout.ms);
  const { cookie = {}, defaultIdleTimeoutMs } = options;
  const lifetimeMs = cookie.maxAge ?? (cookie.expires ? IDLE_MAX_MS : null);
  const maxAge = overridesCookie ? lifetimeMs : null;
  if (maxAge === null && defaultIdleTimeoutMs !== undefined) return undefined;
  const setting =
    maxAge === null ? `defaultIdleTimeoutMs: ${ms}` : `cookie: { maxAge: ${ms} }, rolling: true`;
  if (ms < idleTimeoutOf(maxAge))
    return `Coatcheck applies the old store's ${option} as an idle timeout. Before you remove oldStore, set ${setting} in the middleware's options`;
  const isIgnored = ms > idleTimeoutOf(maxAge) && (overridesCookie || lifetimeMs === null);
  return isIgnored
    ? `Coatcheck ignores the old store's ${option}. To keep that idle timeout, set ${setting} in the middleware's options`
    : undefined;
}

function otherWarnings(store: OldStore): string[] {
  const { serializer = JSON, stringify, ...all } = settingsOf(store);
  return [
    Boolean(all["disableTTL"]) && "disableTTL. Set a long cookie.maxAge",
    Boolean(all["touchAfter"]) && "touchAfter. Set the policy's touch_interval",
    (serializer !== JSON ||
      stringify === false ||
      Boolean(all["serialize"] ?? all["unserialize"])) &&
      "serializer (or serialize, unserialize, stringify). Store only JSON values in req.session",
  ]
    .filter((explanation) => explanation !== false)
    .map((explanation) => `Coatcheck ignores the old store's ${explanation}`);
}
