import { Device, Session } from "@coatcheck/proto";

/*
 * Searches for sessions by fields that have no index.
 *
 * The store does not decode session data, but it can search it for bytes. Protobuf encodes a string
 * field as its tag, length and text, so a matching session must contain that byte sequence. Other
 * sessions may contain it by chance, for example in an attribute, so `matchesFilter` checks each
 * result after decoding.
 */

/** The field values to search for. An empty string matches any value. */
interface SearchFilter {
  readonly subject?: string;
  readonly clientId: string;
  readonly deviceId: string;
  readonly ipAddress: string;
  readonly matchMappedIpv4?: boolean;
  readonly origin: string;
}

/** The prefix that a dual-stack socket puts before the address of an IPv4 peer. */
const MAPPED_PREFIX = /^::ffff:(?=\d+\.)/i;

/** Returns the byte sequences that the stored data of every matching session contains. */
export function encodeFilter(filter: SearchFilter): Buffer[] {
  const { subject = "", clientId, deviceId, ipAddress, origin } = filter;
  const isMapped = filter.matchMappedIpv4 === true;
  const fields = [
    Session.encode(Session.create({ subject })),
    Session.encode(Session.create({ clientId })),
    Session.encode(Session.create({ origin })),
    Device.encode(Device.create({ id: deviceId })),
    Device.encode(Device.create({ ipAddress: isMapped ? "" : ipAddress })),
  ].map((encoded) => Buffer.from(encoded.finish()));
  // The two forms differ in length, so they share only the text of the address.
  if (isMapped) fields.push(Buffer.from(addressOf(filter, ipAddress)));
  return fields.filter((bytes) => bytes.length > 0);
}

/** True if the session matches every non-empty field of the filter. */
export function matchesFilter(session: Session, filter: SearchFilter): boolean {
  const { subject, clientId, device, origin } = session;
  return [
    [filter.subject ?? "", subject],
    [filter.clientId, clientId],
    [filter.deviceId, device?.id],
    [addressOf(filter, filter.ipAddress), addressOf(filter, device?.ipAddress)],
    [filter.origin, origin],
  ].every(([wanted, has]) => wanted === "" || wanted === has);
}

function addressOf({ matchMappedIpv4 }: SearchFilter, address = ""): string {
  return matchMappedIpv4 === true ? address.replace(MAPPED_PREFIX, "") : address;
}
