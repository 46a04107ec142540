// The types that this release added, and the fakes that it accepts.

import assert from "node:assert/strict";

import type {
  CompleteStatus,
  CompleteValidation,
  ExpiredEvent,
  SessionClient,
  SubjectLike,
  Validation,
  WatchEvent,
  WatchExpiriesOptions,
  WatchOptions,
} from "@coatcheck/client";
import { coatcheck, type HttpSessions, type NodeSessions } from "@coatcheck/client/http";

export async function useFakes(client: SessionClient): Promise<void> {
  await fakeSubjects(client);
  await fakeWatches(client);
  fakeHttpAdapter(client);

  const { token } = await client.create({ subject: "ada" });
  const declared: Validation = await client.validate(token);
  const complete: CompleteValidation = declared;
  assert.ok(complete.kind === "valid" && complete.holdsForMs >= 0);
  const status: CompleteStatus = client.status();
  const counters: { withheldCookies: number } = status.counters;
  assert.equal(counters.withheldCookies, 0);
}

/** A call may pass an integer, but a fake's parameter is a string. */
async function fakeSubjects(client: SessionClient): Promise<void> {
  const fake: Pick<SessionClient, "list"> = { list: (subject) => client.list(subject.trim()) };
  const subject: Parameters<SessionClient["list"]>[0] = " 9 ";
  assert.deepEqual((await fake.list(subject.trim())).sessions, []);
  const ids: SubjectLike[] = ["9", 9, 9n];
  for (const id of ids) assert.deepEqual((await client.list(id)).sessions, []);
}

class WatchWrapper implements Pick<SessionClient, "watch"> {
  readonly #client: SessionClient;

  constructor(client: SessionClient) {
    this.#client = client;
  }

  watch(options: WatchExpiriesOptions): AsyncIterableIterator<WatchEvent | ExpiredEvent>;
  watch(options?: WatchOptions): AsyncIterableIterator<WatchEvent>;
  watch(options?: WatchOptions): AsyncIterableIterator<WatchEvent | ExpiredEvent> {
    return this.#client.watch(options);
  }
}

async function fakeWatches(client: SessionClient): Promise<void> {
  const fakes: Pick<SessionClient, "watch">[] = [
    new WatchWrapper(client),
    { watch: (options) => client.watch(options) },
  ];
  for (const fake of fakes) {
    const events = fake.watch({ expiries: false });
    assert.equal((await events.next()).done, false);
    await events.return?.();
  }
}

function fakeHttpAdapter(client: SessionClient): void {
  const real: NodeSessions = coatcheck(client);
  const older: HttpSessions = { open: real.open.bind(real), upgrade: real.upgrade.bind(real) };
  const fake: ReturnType<typeof coatcheck> = { ...older, check: real.check.bind(real) };
  assert.deepEqual(Object.keys(fake).sort(), Object.keys(real).sort());
}
