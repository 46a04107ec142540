import { afterAll, onTestFinished } from "vitest";

import { Deployment } from "./deployment.ts";
import { LONG_TIMING, PRODUCTION_TIMING } from "./timing.ts";

class TestDeployment extends Deployment {
  override defer(cleanUp: () => unknown): void {
    super.defer(cleanUp);
    // One hook per step keeps the reverse order among the test's other `onTestFinished` hooks.
    onTestFinished(() => this.stopLatest());
  }
}

/** The deployment of the running test. Use it in a test or in `beforeEach`, never concurrently. */
export const deployment: Deployment = new TestDeployment(LONG_TIMING);

/** Replaces `deployment` in a file whose tests are all about time. */
export const productionDeployment: Deployment = new TestDeployment(PRODUCTION_TIMING);

/** Returns a deployment that stops after the last test of the enclosing file or `describe`. */
export function suiteDeployment(timing = LONG_TIMING): Deployment {
  const shared = new Deployment(timing);
  afterAll(() => shared.stop());
  return shared;
}
