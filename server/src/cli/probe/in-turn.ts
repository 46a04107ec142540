/** Selects an item round-robin: the index wraps around at the end of the list. */
export function inTurn<Item>(items: readonly Item[], index: number): Item {
  const item = items[index % items.length];
  if (item === undefined) throw new RangeError("Cannot select an item from an empty list");
  return item;
}
