import type { OldStore, SessionOptions } from "./options.ts";
import { idleTimeoutOf } from "./session-data.ts";

type Settings = Readonly<Record<string, unknown>>;

/** Returns the old store's options that Coatcheck does not apply, each with its replacement. */
export function droppedOptions(store: OldStore, { cookie = {} }: SessionOptions): string[] {
  // A store keeps its options either as properties or in `options`.
  const all: Settings = { ...store, ...(Reflect.get(store, "options") as Settings | undefined) };
  const { ttl, serializer = JSON, stringify, crypto } = all;
  const lifetime = ["ttl", "expiration", "expires"].find((key) => Number(all[key]) > 0) ?? "";
  // memorystore counts `ttl` in ms. It and connect-memcached prefer `ttl` to the cookie's lifetime.
  const isMemorystore = "checkPeriod" in all;
  const prefersTtl =
    isMemorystore ||
    (store as { constructor?: { name: string } }).constructor?.name === "MemcachedStore";
  const ms = Number(all[lifetime]) * (lifetime === "ttl" && !isMemorystore ? 1_000 : 1);
  const applies = ms > 0 && (prefersTtl || (cookie.maxAge ?? cookie.expires ?? null) === null);
  const secrets = [all["secret"], all["cryptoAdapter"], (Object(crypto) as Settings)["secret"]];
  return [
    applies &&
      ms !== idleTimeoutOf(cookie.maxAge ?? null) &&
      `${lifetime}. To keep that idle timeout, set cookie.maxAge: ${ms} and rolling: true, or return idleTimeoutMs: ${ms} from the login option`,
    typeof ttl === "function" &&
      "ttl function. Set req.session.cookie.maxAge, or return idleTimeoutMs from the login option",
    Boolean(all["disableTTL"]) && "disableTTL. Set a long cookie.maxAge",
    Boolean(all["disableTouch"]) &&
      "disableTouch. Select requests with the passive option, or return absoluteTimeoutMs from the login option",
    Boolean(all["touchAfter"]) && "touchAfter. Set the policy's touch_interval",
    (serializer !== JSON ||
      stringify === false ||
      Boolean(all["serialize"] ?? all["unserialize"])) &&
      "serializer (or serialize, unserialize, stringify). Store only JSON values in req.session",
    secrets.some(Boolean) &&
      "encryption (crypto, cryptoAdapter or secret). Turn on encryption at rest in the authority",
  ].filter((explanation) => explanation !== false);
}
