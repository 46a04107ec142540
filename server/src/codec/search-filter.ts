import { Device, Session } from "@coatcheck/proto";

/*
 * Finds sessions by facts that no index has.
 *
 * The store never looks into facts, but it can compare bytes: a field is encoded as its number,
 * its length and its text, one after the other, so facts that have it contain these bytes. Others
 * may contain them by chance, in an attribute say. So what the store finds is read and compared
 * here.
 */

/** Facts of a session that are asked for. An empty one is not. */
interface SearchFilter {
  readonly clientId: string;
  readonly deviceId: string;
  readonly ipAddress: string;
  readonly origin: string;
}

/** Returns the bytes that the facts of a session contain if it has what is asked for. */
export function encodeFilter({ clientId, deviceId, ipAddress, origin }: SearchFilter): Buffer[] {
  return [
    Session.encode(Session.create({ clientId })),
    Session.encode(Session.create({ origin })),
    Device.encode(Device.create({ id: deviceId })),
    Device.encode(Device.create({ ipAddress })),
  ].flatMap((encoded) => {
    const bytes = Buffer.from(encoded.finish());
    return bytes.length === 0 ? [] : [bytes];
  });
}

/** True if a session has what is asked for. */
export function matchesFilter({ clientId, device, origin }: Session, asked: SearchFilter): boolean {
  return [
    [asked.clientId, clientId],
    [asked.deviceId, device?.id],
    [asked.ipAddress, device?.ipAddress],
    [asked.origin, origin],
  ].every(([wanted, has]) => wanted === "" || wanted === has);
}
