// The express-session replacement labels each session with its `req.sessionID`, by which a
// `SessionStore` finds it. With `exactName`, browsers keep the cookie under the application's name.

import type * as Replacement from "@coatcheck/client/express-session";
import { expect } from "vitest";

import type { Instance } from "../../support/deployment.ts";
import type { Steps } from "../../support/fixture.ts";
import { visit } from "../88e20c3d/express-session.ts";

const VALUES = { passport: { user: "abe" }, cart: [7] };
const options = { exactName: true };

export async function writeExpressSession(instance: Instance): Promise<Steps> {
  const { cookie, body: created } = await visit(instance, { options, values: VALUES });
  expect(cookie).toMatch(/^shop=cc1_/);

  return {
    "express-session cookie with exactName": async (reader) => {
      const { body } = await visit(reader, { options, cookie });
      expect(body).toMatchObject({ id: created.id, values: VALUES });
      return body;
    },
    "express-session's index of req.sessionID": async ({ build, connectSdk }) => {
      const { SessionStore } = await build.loadAdapter<typeof Replacement>("express-session");
      await using client = await connectSdk();
      const store = new SessionStore(client);
      expect(await store.get(created.id)).toMatchObject(VALUES);
      await store.destroy(created.id);
      expect(await store.get(created.id)).toBeNull();
    },
  };
}
