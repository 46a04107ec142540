import { randomUUID } from "node:crypto";

import type { Authority, AuthorityOptions } from "#server/authority/create-authority.js";
import { afterAll, beforeAll, beforeEach } from "vitest";

import { SessionApi } from "../../kit/clients/session-api.js";
import { createAuthority } from "../../kit/deployment/authority.js";
import { storeUnderTest } from "../../kit/store/wrapped-store.js";

/** The calls of the authority, and a subject that no other test uses. */
interface Given {
  readonly api: SessionApi;
  readonly subject: string;
}

/**
 * Runs one authority for the tests of a file. `give` is called before each of them.
 * Other files may share its store, so a test counts on nothing but its own subject.
 */
export function withAuthority(
  policies: NonNullable<AuthorityOptions["policies"]>,
  give: (given: Given) => void,
): void {
  let authority: Authority;
  let api: SessionApi;

  beforeAll(async () => {
    authority = await createAuthority({
      createStore: storeUnderTest.create,
      policies,
    });
    api = new SessionApi(authority.address);
  });

  afterAll(async () => {
    api.close();
    await authority.close();
  });

  beforeEach(({ task }) => {
    give({ api, subject: `${task.id}-${randomUUID()}` });
  });
}
