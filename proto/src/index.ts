export type { ClientClass, MessageFns, PartialMessage, ServiceMethod } from "./contract-support.ts";
export * from "./gen/contract.ts";
export { omitIpServerName } from "./server-name.ts";
