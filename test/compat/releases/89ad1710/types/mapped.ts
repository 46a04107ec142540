// Uses of the members that this release added. mapped-types.test.ts compiles this file, and nothing
// runs it.

import type { DelegateOptions, Delegation, SessionClient, TenantSessions } from "@coatcheck/client";
import { coatcheck } from "@coatcheck/client/express";
import type { FetchSessions, NextHeaders } from "@coatcheck/client/fetch";
import type { IncomingCall } from "@coatcheck/client/grpc";
import type { Predecessor, Revision, ValidateSessionRequest } from "@coatcheck/proto";
import { vi } from "vitest";

declare const client: SessionClient, tenant: TenantSessions, terms: DelegateOptions;
declare const older: Omit<SessionClient, "delegate">, delegation: Delegation;

export const results: Promise<Delegation>[] = [
  client.delegate("", terms),
  tenant.delegate("", terms),
  client.tenant("acme").delegate("", terms),
  { ...client }.delegate("", terms),
  client.delegate.bind(client)("", terms),
  client.delegate(...(["", terms] satisfies Parameters<SessionClient["delegate"]>)),
];

export const fakes: SessionClient[] = [
  older,
  { ...older, delegate: (token, { audience }) => client.delegate(token, { audience }) },
  { ...older, delegate: vi.fn<SessionClient["delegate"]>().mockResolvedValue(delegation) },
  { ...older, delegate: vi.fn(client.delegate) },
];
// These rule out removing `undefined` from the mapped forms of an added member.
export const partial: Partial<SessionClient> = { ...client, delegate: undefined };
export const head: Partial<IncomingCall> = { getAuthContext: undefined };
export const fields: Partial<ValidateSessionRequest> = { delegationToken: process.env["TOKEN"] };
export const readonly: Readonly<SessionClient> = older;
vi.spyOn(client, "delegate").mockResolvedValue(delegation);
vi.mocked(client.delegate).mockResolvedValue(delegation);
coatcheck({ ...older, delegate: (token, options) => client.delegate(token, options) });

declare const call: IncomingCall, auth: FetchSessions, next: NextHeaders;

export const isSecure = call.getAuthContext().transportSecurityType === "ssl";
export const { readSession } = auth.forNext(next);

declare const request: ValidateSessionRequest, predecessor: Predecessor;

export const token: string = request.delegationToken;
export const length = request.delegationToken.trim().length;
export const revisions: Revision[] = [...predecessor.ownRevocations];
export const partitions = predecessor.ownRevocations.map(({ partition }) => partition);
export const sum = predecessor.ownRevocations.reduce((all, { partition }) => all + partition, 0);
predecessor.ownRevocations.push(...revisions);
