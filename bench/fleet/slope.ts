/** The blocks that readings are averaged in: neighbours are not independent, their means nearly are. */
const BLOCKS = 8;
/** Student's t for a one-sided 95 % and the 6 degrees of freedom that a line through 8 means has. */
const STUDENT_T = 1.943;

interface Point {
  readonly x: number;
  readonly y: number;
}

/** Fits a line to at least 8 readings in order. Returns its slope, and the upper 95 % bound of that. */
export function fitSlope(points: readonly Point[]): { slope: number; upper: number } {
  const size = points.length / BLOCKS;
  const means = Array.from({ length: BLOCKS }, (_none, block) =>
    meanOf(points.slice(Math.round(block * size), Math.round((block + 1) * size))),
  );
  const centre = meanOf(means);
  const offsets = means.map(({ x, y }) => ({ x: x - centre.x, y: y - centre.y }));
  const spread = sumOf(offsets, ({ x }) => x * x);
  const slope = sumOf(offsets, ({ x, y }) => x * y) / spread;
  const variance = sumOf(offsets, ({ x, y }) => (y - slope * x) ** 2) / (BLOCKS - 2);
  return { slope, upper: slope + STUDENT_T * Math.sqrt(variance / spread) };
}

function meanOf(points: readonly Point[]): Point {
  const { length } = points;
  return { x: sumOf(points, ({ x }) => x) / length, y: sumOf(points, ({ y }) => y) / length };
}

function sumOf(points: readonly Point[], term: (point: Point) => number): number {
  return points.reduce((sum, point) => sum + term(point), 0);
}
