// Code that relies on signatures which a later release overloaded or widened.
// docs/operations/upgrading.md lists the cases in which that release wins.

import assert from "node:assert/strict";

import {
  effectOnSession,
  type GetOptions,
  type SessionClient,
  type WatchEvent,
} from "@coatcheck/client";
import { coatcheck, type HttpSessions } from "@coatcheck/client/http";

export async function useSignatures(client: SessionClient): Promise<void> {
  await watchWithUntypedOptions(client);
  await fakeEffects(client);
  fakeHttpAdapter(client);
  await deriveParameters(client);
}

function kindOf(event: WatchEvent): string {
  return event.kind;
}

async function watchWithUntypedOptions(client: SessionClient): Promise<void> {
  /* oxlint-disable typescript/no-unsafe-argument -- Parsed options have the type `any` */
  for await (const event of client.watch(JSON.parse("{}"))) {
    assert.equal(kindOf(event), "connected");
    break;
  }
  const watches: [AsyncIterableIterator<WatchEvent>, ReturnType<SessionClient["watch"]>] = [
    client.watch(JSON.parse("{}")),
    client.watch({ ...JSON.parse("{}"), checkpoint: undefined }),
  ];
  /* oxlint-enable typescript/no-unsafe-argument */
  for (const watch of watches) assert.equal((await watch.return?.())?.done, true);
}

async function fakeEffects(client: SessionClient): Promise<void> {
  const { session } = await client.create();
  const event: Parameters<typeof effectOnSession>[0] = { kind: "progress", checkpoint: "" };
  const fakes: (typeof effectOnSession)[] = [
    (given: WatchEvent) => effectOnSession(given, session),
    (given) => ({ kind: kindOf(given) === "revoked" ? "ended" : "unaffected" }),
  ];
  for (const fake of fakes) assert.equal(fake(event, session).kind, "unaffected");
}

function fakeHttpAdapter(client: SessionClient): void {
  const refusing: HttpSessions = {
    open: () => Promise.resolve(undefined),
    upgrade: () => Promise.resolve(undefined),
  };
  const factories: (typeof coatcheck)[] = [
    coatcheck,
    () => refusing,
    (sessions, options) => ({
      open: (request, response) => coatcheck(sessions, options).open(request, response),
      upgrade: () => Promise.resolve(undefined),
    }),
  ];
  for (const create of factories) assert.equal(typeof create(client).open, "function");
}

/** A later release also accepts integers as subjects. */
async function deriveParameters(client: SessionClient): Promise<void> {
  function normalize(...[id, options]: Parameters<SessionClient["get"]>): [string, GetOptions] {
    return [id, { ...options, subject: options?.subject?.trim() ?? "" }];
  }
  const { sessionId } = (await client.create({ subject: "ada" })).session;
  for (const method of ["get", "history"] as const) {
    const result = await client[method](...normalize(sessionId, { subject: " ada " }));
    assert.equal(typeof result, "object");
  }
}
