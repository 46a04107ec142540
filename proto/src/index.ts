export { explainExpiredCertificate, renewableCredentials } from "./client-certificates.js";
export {
  CONNECTION_FAILURES,
  connectionFailureOf,
  describeConnectionFailure,
  type ConnectionFailure,
} from "./connection-failure.js";
export type { Added, ClientClass, MessageFns, ServiceMethod } from "./contract-support.js";
export * from "./gen/contract.js";
export {
  decodeRequestFrames,
  decodeResultFrames,
  encodeItem,
  encodeRequestFrames,
  ITEM_FIELDS,
  ITEM_STATUS_FIELD,
  type RequestFrame,
  type ResultFrame,
  type ResultFrames,
} from "./item-frames.js";
export { selectAttributes } from "./select-attributes.js";
export { omitIpServerName } from "./server-name.js";
export {
  CLOCK_ENTRIES_MAX,
  CLOCK_METADATA_KEY,
  isExpiringWrite,
  parseClockEntries,
} from "./write-deadlines.js";
