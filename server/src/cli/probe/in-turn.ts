/** Returns an item for each index from 0 on: the items in turn, again and again. */
export function inTurn<Item>(items: readonly Item[], index: number): Item {
  const item = items[index % items.length];
  if (item === undefined) throw new RangeError("Cannot select an item from an empty list");
  return item;
}
