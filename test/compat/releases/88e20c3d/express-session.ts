// Browsers keep the cookies of the express-session replacement, and Redis keeps its encoding of
// `req.session`. An upgraded application must read both.

import { once } from "node:events";
import type { AddressInfo } from "node:net";

import type * as Replacement from "@coatcheck/client/express-session";
import express, { type RequestHandler } from "express";
import original from "express-session";
import { expect } from "vitest";

import type { Instance } from "../../support/deployment.ts";
import type { Steps } from "../../support/fixture.ts";

const OPTIONS = { secret: "keyboard cat", name: "shop", resave: false, saveUninitialized: false };
const COOKIE = { maxAge: 3_600_000 };
const VALUES = { passport: { user: "rita" }, text: "Zoë", digits: "7", count: 7, list: [1, null] };

export async function writeExpressSessions(instance: Instance): Promise<Steps> {
  const created = await visit(instance, { values: VALUES });
  const updated = await visit(instance, { cookie: created.cookie, values: { count: 8 } });
  expect(updated.cookie).toContain("-version=");
  const store = new original.MemoryStore();
  const old = await request(original({ ...OPTIONS, cookie: COOKIE, store }), { values: VALUES });
  const moved = await visit(instance, { cookie: old.cookie, store });

  return {
    "express-session cookies": async (reader) => {
      const { body } = await visit(reader, { cookie: `${created.cookie}; ${updated.cookie}` });
      expect(body).toMatchObject({ id: created.body.id, values: { ...VALUES, count: 8 } });
      return body;
    },
    "session moved from express-session": async (reader) => {
      // Without the old store and its cookie, the id can only come from the sealed attribute.
      const { body } = await visit(reader, { cookie: moved.cookie });
      expect(body).toMatchObject({ id: old.body.id, values: VALUES });
      return body;
    },
  };
}

interface Visit {
  readonly cookie?: string;
  /** What the handler stores in `req.session`. */
  readonly values?: object;
  readonly store?: original.Store;
  /** The options that a later release added. */
  readonly options?: Partial<Replacement.SessionOptions>;
}

export async function visit({ build, connectSdk }: Instance, given: Visit) {
  const { session } = await build.loadAdapter<typeof Replacement>("express-session");
  await using client = await connectSdk();
  await client.ready();
  const cookie = { ...COOKIE, secure: true };
  const options = {
    ...OPTIONS,
    ...build.passportSubject,
    cookie,
    store: given.store,
    ...given.options,
  };
  return await request(session(client, options), given);
}

/** Returns the session that the handler saw, and the cookies that the response set. */
async function request(middleware: RequestHandler, { cookie = "", values }: Visit) {
  await using server = express()
    .use(middleware, ({ session, sessionID: id }, response) => {
      const { cookie: lifetime, ...stored } = Object.assign(session, values);
      response.set("connection", "close");
      response.json({ id, maxAge: lifetime.originalMaxAge, values: stored });
    })
    .listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const response = await fetch(`http://127.0.0.1:${port}`, { headers: { cookie } });
  const pairs = response.headers.getSetCookie().map((line) => line.split(";")[0]);
  const text = await response.text();
  expect(response.status, text).toBe(200);
  return { cookie: pairs.join("; "), body: JSON.parse(text) as { id: string } };
}
