// P-31: a stalled instance must not find a backlog of expired calls when it resumes.

import { expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

async function start(batching: boolean) {
  const authority = await deployment.startAuthority();
  const proxy = await deployment.startProxy(authority);
  const service = deployment.sdk(proxy, { batching });
  const { token } = await service.create({ subject: "ada" });
  await service.revokeSubject("nobody");
  return { authority, proxy, service, token };
}

it.each([
  { batching: true, isLost: false },
  { batching: true, isLost: true },
  { batching: false, isLost: false },
  { batching: false, isLost: true },
])("holds calls back from a silent peer, and sends those that still wait: %o", async (row) => {
  const { proxy, service } = await start(row.batching);
  // Another client shares the connection, and keeps it open.
  await deployment.sdk(proxy).list("ada");
  if (row.isLost) proxy.blackhole();
  else proxy.stall("both");
  async function timeOut() {
    return await service.create({ deadlineMs: 100 }).catch((error: unknown) => error);
  }
  const { acceptedCount } = proxy;
  while (proxy.acceptedCount === acceptedCount) await timeOut();

  // More than the retry budget would allow.
  const created = Promise.all(
    Array.from({ length: 12 }, () => service.create({ deadlineMs: 20_000 })),
  );
  for (let call = 0; call < 6; call += 1) {
    expect(await timeOut()).toMatchObject({ reason: "timeout", applied: "no" });
  }
  proxy.healWithoutReset();

  expect(await created).toHaveLength(12);
});

it("still sends revocations if only the responses are lost", async () => {
  const { authority, proxy, service, token } = await start(true);
  proxy.stall("server-to-client");
  const { acceptedCount } = proxy;
  while (proxy.acceptedCount === acceptedCount) {
    await expect(service.revokeSubject("nobody", { deadlineMs: 100 })).rejects.toThrow();
  }

  const revoked = service.revoke({ token });

  const other = deployment.sdk(authority);
  await eventually(async () => (await other.list("ada")).sessions.length === 0);
  proxy.heal();
  expect((await revoked).found).toBe(true);
});
