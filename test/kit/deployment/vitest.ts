import { afterAll, onTestFinished } from "vitest";

import { Deployment } from "./deployment.js";

class TestDeployment extends Deployment {
  override defer(cleanUp: () => unknown): void {
    super.defer(cleanUp);
    // One hook per step keeps the reverse order among the test's other `onTestFinished` hooks.
    onTestFinished(() => this.stopLatest());
  }
}

/** The deployment of the running test. Use it in a test or in `beforeEach`, never concurrently. */
export const deployment: Deployment = new TestDeployment();

/** Returns a deployment that stops after the last test of the enclosing file or `describe`. */
export function suiteDeployment(): Deployment {
  const shared = new Deployment();
  afterAll(() => shared.stop());
  return shared;
}
