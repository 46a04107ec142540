import { Device, Session } from "@coatcheck/proto";

import { matchesAddress } from "./address-search.ts";

/*
 * Searches for sessions by fields that have no index.
 *
 * The store does not decode session data, but it can search it for bytes. Protobuf encodes a string
 * field as its tag, length and text, so a matching session must contain that byte sequence. Other
 * sessions may contain it by chance, for example in an attribute, so `matchesFilter` checks each
 * result after decoding. The notations of an IP address share no bytes, so only `matchesFilter`
 * compares addresses.
 */

/** The field values to search for. An empty string matches any value. */
interface SearchFilter {
  readonly subject?: string;
  readonly clientId: string;
  readonly deviceId: string;
  readonly ipAddress: string;
  readonly origin: string;
}

/** Returns the byte sequences that the stored data of every matching session contains. */
export function encodeFilter(filter: SearchFilter): Buffer[] {
  const { subject = "", clientId, deviceId, origin } = filter;
  const fields = [
    Session.encode(Session.create({ subject })),
    Session.encode(Session.create({ clientId })),
    Session.encode(Session.create({ origin })),
    Device.encode(Device.create({ id: deviceId })),
  ].map((encoded) => Buffer.from(encoded.finish()));
  return fields.filter((bytes) => bytes.length > 0);
}

/** True if the session matches every non-empty field of the filter. */
export function matchesFilter(session: Session, filter: SearchFilter): boolean {
  const { subject, clientId, device, origin } = session;
  const { ipAddress } = filter;
  if (ipAddress !== "" && !matchesAddress(ipAddress, device?.ipAddress ?? "")) return false;
  return [
    [filter.subject ?? "", subject],
    [filter.clientId, clientId],
    [filter.deviceId, device?.id],
    [filter.origin, origin],
  ].every(([wanted, has]) => wanted === "" || wanted === has);
}
