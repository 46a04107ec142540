/** A primary that serves slots, as one line of CLUSTER NODES describes it. */
interface ClusterPrimary {
  readonly id: string;
  /** True for the node that sent the reply. */
  readonly isSelf: boolean;
  readonly epoch: number;
  readonly ranges: readonly (readonly number[])[];
}

/** Parses the reply of CLUSTER NODES. Slots in brackets are being migrated, and do not count. */
export function parsePrimaries(reply: unknown): readonly ClusterPrimary[] {
  const lines = String(reply).split(/\r?\n/);
  return lines.flatMap((line) => {
    const [id = "", , flags = "", , , , epoch, , ...slots] = line.split(" ");
    const ranges = slots.filter((s) => /^\d/.test(s)).map((s) => s.split("-").map(Number));
    const isSelf = flags.includes("myself");
    return ranges.length === 0 ? [] : { id, isSelf, epoch: Number(epoch), ranges };
  });
}

/** Returns the slot's highest epoch, if most primaries assign it to the node `id` in that epoch. */
export function slotEpoch(
  views: readonly (readonly ClusterPrimary[])[],
  slot: number,
  id: string | undefined,
): number | undefined {
  const owners = views.map((view) =>
    view.find(({ ranges }) => ranges.some(([from = 0, to = from]) => from <= slot && slot <= to)),
  );
  const epoch = Math.max(...owners.map((owner) => owner?.epoch ?? 0));
  const agreeing = views.filter((_, at) => owners[at]?.epoch === epoch && owners[at].id === id);
  const voters = new Set(agreeing.flat().flatMap((node) => (node.isSelf ? node.id : [])));
  // The only primary of a cluster cannot vouch for itself.
  return 2 * voters.size > Math.max(2, ...views.map(({ length }) => length)) ? epoch : undefined;
}
