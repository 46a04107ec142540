/**
 * Returns the most that any one party may use if `total` is shared with max-min fairness. A party
 * that demands less than an equal share gets its demand, and the others divide the rest. If all
 * demands fit, any party may also use what is left over.
 */
export function fairShare(total: number, demands: readonly number[]): number {
  const ascending = demands.toSorted((a, b) => a - b);
  let left = total;
  for (const [index, demand] of ascending.entries()) {
    const parties = ascending.length - index;
    if (parties === 1 || demand * parties >= left) return left / parties;
    left -= demand;
  }
  return total;
}
