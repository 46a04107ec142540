import { storableAddress, storableUserAgent } from "../base/device-limits.ts";
import type { PresentedBinding } from "../validation/validate-options.ts";

/** The header in which one service passes a user's device data and session version to another. */
export const FORWARDED_HEADER = "coatcheck-forwarded";

/** The header in which a signed session travels with its delegation token. */
export const SIGNED_SESSION_HEADER = "coatcheck-signed-session";

/** No session has a longer device id, so a longer one is not worth forwarding. */
const DEVICE_ID_LENGTH_MAX = 256;

export interface Forwarded {
  readonly binding: PresentedBinding;
  readonly version: number | undefined;
  readonly isPassive: boolean;
}

/** Encodes the header's value in printable ASCII, which both HTTP and gRPC can carry. */
export function encodeForwarded(forwarded: Partial<Forwarded>): string {
  const { binding, version, isPassive = false } = forwarded;
  // A delegation token travels without device data.
  if (binding === undefined) return `version=${String(version)}`;
  const deviceId = textOf(binding.deviceId);
  return new URLSearchParams({
    ip: storableAddress(textOf(binding.ipAddress)),
    agent: storableUserAgent(textOf(binding.userAgent)),
    device: deviceId.length > DEVICE_ID_LENGTH_MAX ? "" : deviceId,
    version: String(version),
    ...(isPassive && { passive: "1" }),
  }).toString();
}

/** Decodes the header's value, which may be untrusted. A missing field matches no device. */
export function decodeForwarded(value: string): Forwarded {
  if (/^version=\d{1,15}$/.test(value))
    return { binding: {}, version: Number(value.slice("version=".length)), isPassive: false };
  const fields = new URLSearchParams(value);
  const version = fields.get("version") ?? "";
  return {
    binding: {
      ipAddress: fields.get("ip"),
      userAgent: fields.get("agent"),
      deviceId: fields.get("device"),
    },
    version: /^\d{1,15}$/.test(version) ? Number(version) : undefined,
    isPassive: fields.get("passive") === "1",
  };
}

function textOf(input: unknown): string {
  return typeof input === "string" ? input : "";
}
