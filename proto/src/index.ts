export type { ClientClass, MessageFns, PartialMessage, ServiceMethod } from "./contract-support.js";
export * from "./gen/contract.js";
export { omitIpServerName } from "./server-name.js";
