// Mapped types that this release accepts. mapped-types.test.ts compiles this file, and nothing runs it.

import type { SessionClient, TenantSessions } from "@coatcheck/client";
import * as connect from "@coatcheck/client/connect";
import * as express from "@coatcheck/client/express";
import { session, SessionStore } from "@coatcheck/client/express-session";
import * as fastify from "@coatcheck/client/fastify";
import * as fetch from "@coatcheck/client/fetch";
import * as grpc from "@coatcheck/client/grpc";
import * as http from "@coatcheck/client/http";
import { backChannelLogout, tokenRefresher } from "@coatcheck/client/oidc";
import {
  BatchValidateSessionsRequest,
  CreateSessionRequest,
  type Predecessor,
  type SessionServiceClient,
  ValidateSessionRequest,
} from "@coatcheck/proto";
import type { Mocked } from "vitest";

type Method = (...args: never) => unknown;
type Mutable<Type> = { -readonly [Key in keyof Type]: Type[Key] };
type DeepReadonly<Type> = Type extends Method
  ? Type
  : { readonly [Key in keyof Type]: DeepReadonly<Type[Key]> };
/** Adds to each method's type. */
type Spied<Type> = { [Key in keyof Type]: Type[Key] & { calls: unknown[] } };
/** Replaces each method's type. */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- as in `jest.Mock`
type Stubbed<Type> = { [Key in keyof Type]: (...args: any[]) => any };

interface Forms<Type> {
  readonly: Readonly<Type>;
  mutable: Mutable<Type>;
  deep: DeepReadonly<Type>;
  picked: Pick<Type, keyof Type>;
  omitted: Omit<Type, "other">;
  required: Required<Type>;
  spied: Spied<Type>;
  mocked: Mocked<Type>;
}

declare const client: SessionClient, overrides: Partial<SessionClient>;
declare const clients: Forms<SessionClient>, tenants: Forms<TenantSessions>;
declare const unclosable: Omit<SessionClient, "close">;

export const named: Record<string, SessionClient> = {
  spread: { ...client },
  required: clients.required,
  mocked: clients.mocked,
};

declare const stub: Stubbed<SessionClient>, tenantStub: Stubbed<TenantSessions>;
declare const logout: Parameters<typeof backChannelLogout>[1];
declare const refresh: Parameters<typeof tokenRefresher>[1];

for (const each of [
  { sessions: stub },
  { sessions: Object.freeze({ ...client, ...overrides }) },
  { sessions: Object.freeze(client) },
  { sessions: clients.readonly },
  { sessions: clients.mutable },
  { sessions: clients.deep },
  { sessions: clients.picked },
  { sessions: clients.omitted },
  { sessions: clients.spied },
  { sessions: { ...unclosable, close: () => client.close() } },
  { sessions: new Proxy(clients.readonly, {}) },
] as const) {
  connect.coatcheck(each.sessions);
  express.coatcheck(each.sessions);
  fastify.coatcheck(each.sessions);
  fetch.coatcheck(each.sessions);
  grpc.coatcheck(each.sessions);
  http.coatcheck(each.sessions);
  session(each.sessions, { store: new SessionStore(each.sessions) });
  backChannelLogout(each.sessions, logout);
  tokenRefresher(each.sessions, refresh);
}
for (const each of [tenantStub, unclosable, tenants.readonly, tenants.picked, tenants.spied]) {
  session(client, { store: new SessionStore(each) });
  tokenRefresher(each, refresh);
}

// A fake of an adapter still receives a client.
export const adapter: typeof express.coatcheck = (sessions: SessionClient) =>
  express.coatcheck(sessions);

function tenantOf({ path }: Readonly<grpc.IncomingCall>): string {
  return path;
}
grpc.coatcheck(client, { tenantId: tenantOf });

declare const generated: SessionServiceClient;
declare const request: ValidateSessionRequest, tokenless: Omit<ValidateSessionRequest, "token">;
declare const predecessor: Readonly<Predecessor>;

generated.validateSession(Object.freeze(request), () => undefined);
ValidateSessionRequest.encode({ ...tokenless, token: "" });
BatchValidateSessionsRequest.encode({ items: [Object.freeze(request)] });
CreateSessionRequest.encode({ ...CreateSessionRequest.create(), predecessor });
