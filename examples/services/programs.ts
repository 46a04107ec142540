// Each program is the file <name>.ts, and a caller of the authority. `npm start` and the tests both
// read this table, so the tests run with the real roles. The programs stop in this order.

export const TENANT = "acme";
const tenants = [TENANT];

export const PROGRAMS = {
  gateway: { port: 3000, roles: ["issuer", "validator", "revoker"], tenants },
  billing: { port: 3001, roles: ["validator"], tenants },
  watcher: { roles: ["validator"], tenants },
} as const;

export type Name = keyof typeof PROGRAMS;
export type ServiceName = Exclude<Name, "gateway" | "watcher">;
