// Types that a program infers from the generated code, after the steps of docs/operations/upgrading.md.
// Release e32ebbd9 conflicts with this one on the forms without them. mapped-types.test.ts compiles
// this file, and nothing runs it.

import { Session, type SessionServiceClient, type ValidateSessionRequest } from "@coatcheck/proto";
import { vi } from "vitest";

declare function read<T>(codec: { encode(message: T): unknown; decode(bytes: Uint8Array): T }): T;
declare function readAny<T>(codec: {
  encode(message: NoInfer<T>): unknown;
  decode(bytes: Uint8Array): T;
}): T;

const decoded = [read<Session>(Session), readAny(Session)];
export const sessions: Session[] = decoded;

declare const client: SessionServiceClient;

const spy = vi.spyOn(client, "validateSession");
const requests = spy.mock.calls.map(([request]) => request as ValidateSessionRequest);
export const lengths = requests.map(({ delegationToken }) => delegationToken.length);
