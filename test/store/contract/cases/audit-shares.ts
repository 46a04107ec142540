import type { AuditStream } from "#server/store/audit-trail.ts";
import { describe, expect } from "vitest";

import { appendDenied, AUDIT, readTrail } from "../audit-helpers.ts";
import { type ContractCase, TENANT, type World } from "../world.ts";

const DAY_MS = 86_400_000;

/** Tests fair eviction: a caller that floods the audit trail evicts only its own entries (S-45). */
export function describeAuditShares(test: ContractCase): void {
  describe.each(["audit", "routine"] as const)("a full %s trail", (stream) => {
    describeShares(test, stream);
  });
}

function describeShares(test: ContractCase, stream: AuditStream): void {
  const LENGTH = { auditLength: 12 };

  /** Creates `count` audited sessions as one caller in one tenant. */
  async function change(world: World, owner: Partial<Owner>, count: number): Promise<void> {
    const { caller = "identity", tenantId = TENANT } = owner;
    for (let index = 0; index < count; index += 1) {
      const subject = stream === "routine" ? "" : `u${index}`;
      await world.create({ subject, tenantId, audit: { ...AUDIT, caller } });
    }
  }

  test(
    "a caller that floods the audit trail does not evict another caller's entries",
    async (world) => {
      await change(world, { caller: "quiet" }, 3);
      await change(world, { caller: "loud" }, 40);

      expect(await ownersIn(world, stream)).toEqual({ "quiet/acme": 3, "loud/acme": 9 });
    },
    LENGTH,
  );

  test(
    "a tenant that floods the audit trail does not evict the same caller's entries for another tenant",
    async (world) => {
      await change(world, { tenantId: "globex" }, 3);
      await change(world, { tenantId: "acme" }, 40);

      expect(await ownersIn(world, stream)).toEqual({ "identity/globex": 3, "identity/acme": 9 });
    },
    LENGTH,
  );

  test(
    "a caller cannot gain a larger share of the audit trail by using many tenants",
    async (world) => {
      await change(world, { caller: "quiet" }, 4);
      for (let index = 0; index < 30; index += 1) {
        await change(world, { caller: "loud", tenantId: `tenant-${index}` }, 1);
      }

      const left = await ownersIn(world, stream);
      expect(left).toMatchObject({ "quiet/acme": 4, "loud/tenant-29": 1 });
      expect(Object.keys(left)).toHaveLength(9);
    },
    LENGTH,
  );

  test(
    "a flood of denied calls from one caller does not evict another caller's denied-call entries",
    async (world) => {
      await appendDenied(world, ["first"], { caller: "quiet" });
      await appendDenied(world, Array.from({ length: 40 }, String), { caller: "loud" });

      expect(await ownersIn(world, "denied")).toEqual({ "quiet/globex": 1, "loud/globex": 11 });
    },
    LENGTH,
  );

  test(
    "a new caller's audit entry evicts the oldest entry of the caller that has the most",
    async (world) => {
      await change(world, { caller: "loud" }, 12);
      const [newest, ...older] = await readTrail(world, stream);
      await change(world, { caller: "new" }, 1);

      const left = await readTrail(world, stream);
      expect(left.map(({ caller }) => caller)).toEqual(["new", ...Array<string>(11).fill("loud")]);
      expect(left.slice(1)).toEqual([newest, ...older.slice(0, -1)]);
    },
    LENGTH,
  );

  test(
    "audit entries deleted after their retention no longer count towards a caller's share",
    async (world) => {
      await change(world, { caller: "early" }, 10);
      await world.reapAt(DAY_MS + 1);
      await change(world, { caller: "early" }, 3);
      await change(world, { caller: "loud" }, 20);

      expect(await ownersIn(world, stream)).toEqual({ "early/acme": 3, "loud/acme": 9 });
    },
    { ...LENGTH, auditRetentionMs: DAY_MS },
  );
}

interface Owner {
  readonly caller: string;
  readonly tenantId: string;
}

/** Counts the audit entries for each combination of caller and tenant. */
async function ownersIn(world: World, stream: AuditStream): Promise<Record<string, number>> {
  const owners: Record<string, number> = {};
  for (const { caller, tenantId } of await readTrail(world, stream)) {
    const owner = `${caller}/${tenantId}`;
    owners[owner] = (owners[owner] ?? 0) + 1;
  }
  return owners;
}
