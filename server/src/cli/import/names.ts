/** The values of `--format`. */
export const FORMAT_NAMES = ["json", "hash", "connect-redis", "spring"] as const;

/** The session fields that `--map` can set. */
export const MAPPABLE_FIELDS = [
  "subject",
  "actor",
  "authenticated_at",
  "not_after",
  "device.id",
  "device.name",
  "device.ip_address",
  "device.user_agent",
] as const;
