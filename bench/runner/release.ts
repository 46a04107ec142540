import { createTemporaryFolder } from "../../test/kit/compile.js";
import { compileRelease } from "../../test/kit/release.js";

const COMMIT = "ae8e04c9e0c6f60ee4311963e129785113b335ad";

/**
 * The name of the release that speed targets compare with. To run its authority or its SDK, pass
 * `build: "release"` to `startAuthority`, `startStage`, `startRemote` or `startBuilt`.
 */
export const RELEASE = COMMIT.slice(0, 8);

/** The target for a rate that must not fall below that of the release, and a note that explains it. */
export const NO_SLOWER = {
  target: { atLeast: 0.95 },
  note: `The goal is to be no slower than release ${RELEASE}. The target allows 5% for measurement noise.`,
};

/** Compiles that release into a temporary directory, and returns the directory. */
export function compileBaseline(): string {
  const root = createTemporaryFolder("release");
  compileRelease(COMMIT, root);
  return root;
}
