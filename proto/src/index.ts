export type { Added, ClientClass, MessageFns, ServiceMethod } from "./contract-support.js";
export * from "./gen/contract.js";
export { omitIpServerName } from "./server-name.js";
