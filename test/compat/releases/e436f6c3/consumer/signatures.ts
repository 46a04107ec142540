// Code that a type which suits release 88e20c3d must not break.
// docs/operations/upgrading.md lists the cases in which this release wins.

import assert from "node:assert/strict";

import {
  effectOnSession,
  type ExpiredEvent,
  type SessionClient,
  type StatusCounters,
  type WatchEvent,
} from "@coatcheck/client";
import { coatcheck, type NodeSessions } from "@coatcheck/client/http";

export async function useSignatures(client: SessionClient): Promise<void> {
  await watchWithUntypedOptions(client);
  requireCheck(client);
  await followAsCallback(client);
  indexCounters(client);
}

async function followAsCallback(client: SessionClient): Promise<void> {
  const tokens = [(await client.create({ subject: "ada" })).token];
  const follow = client.follow.bind(client);
  for (const following of [...tokens.map(follow), ...Array.from(tokens, follow)]) {
    assert.equal(following.signal.aborted, false);
    following.close();
  }
  new Set(tokens).forEach(follow);
  new Map([["socket", tokens[0]]]).forEach(follow);
}

function indexCounters(client: SessionClient): void {
  const { counters } = client.status();
  const declared: StatusCounters = counters;
  for (const name of Object.keys(counters) as (keyof StatusCounters)[]) {
    const values: (number | object)[] = [counters[name], declared[name]];
    assert.equal(values[0], values[1]);
  }
}

function isWatchEvent(event: WatchEvent | ExpiredEvent): event is WatchEvent {
  return event.kind !== "expired";
}

async function watchWithUntypedOptions(client: SessionClient): Promise<void> {
  // oxlint-disable-next-line typescript/no-unsafe-argument -- Parsed options have the type `any`
  let events = client.watch(JSON.parse('{ "expiries": true }'));
  for await (const event of events) {
    if (!isWatchEvent(event)) assert.fail(event.reason);
    assert.equal(event.kind, "connected");
    break;
  }

  events = client.watch({ expiries: true, signal: AbortSignal.timeout(60_000) });
  let session;
  for await (const event of events) {
    session ??= (await client.create({ absoluteTimeoutMs: 1_000 })).session;
    switch (event.kind) {
      case "expired": {
        const expired: ExpiredEvent = event;
        const argument: Parameters<typeof effectOnSession>[0] = expired;
        assert.equal(effectOnSession(argument, session).kind, "ended");
        return;
      }
      case "revoked":
      case "rotated":
      case "changed":
      case "gap":
      case "connected":
      case "progress":
      case "disconnected":
        break;
      default:
        assert.fail(event satisfies never);
    }
  }
  assert.fail("The watch did not deliver the expiry");
}

/** `check` is required in the adapter's type, however a program derives that type. */
function requireCheck(client: SessionClient): void {
  function bindCheck(sessions: ReturnType<typeof coatcheck>) {
    const own: { check: NodeSessions["check"] } = sessions;
    const picked: Pick<typeof sessions, "check"> = sessions;
    return [own.check.bind(own), picked.check.bind(picked)];
  }
  const create: (client: SessionClient) => NodeSessions = coatcheck;
  const inferred: { check: unknown } = coatcheck(client);
  for (const check of [...bindCheck(create(client)), inferred.check]) {
    assert.equal(typeof check, "function");
  }
}
