// Runs the recipe "Synchronize a role at login" of docs/sdk/roles.md.

import type { SessionClient } from "@coatcheck/client";
import { expect, it } from "vitest";

import { asAnotherCaller } from "../../kit/clients/another-caller.ts";
import { recipe, runModule } from "../web/manual.ts";
import { openShop, pause } from "./shop.ts";

type Step = () => Promise<unknown>;

async function start() {
  const user = { role: "admin", syncedRole: "admin" as string | null };
  /** Each step runs once, inside the next call of that function. */
  const steps = new Map<
    "readRole" | "readSyncedRole" | "updateSubject" | "storeSyncedRole",
    Step
  >();
  async function runStep(name: Parameters<typeof steps.get>[0]): Promise<void> {
    const step = steps.get(name);
    steps.delete(name);
    if (step !== undefined) await asAnotherCaller(step);
  }
  const variables = {
    async readRole() {
      const { role } = user;
      await runStep("readRole");
      return role;
    },
    async readSyncedRole() {
      const { syncedRole } = user;
      await runStep("readSyncedRole");
      return syncedRole;
    },
    async storeSyncedRole(_id: number, role: string | null) {
      if (role !== null) await runStep("storeSyncedRole");
      user.syncedRole = role;
    },
    sessions: {
      async updateSubject(...input: Parameters<SessionClient["updateSubject"]>) {
        await runStep("updateSubject");
        await shop.sessions.updateSubject(...input);
      },
    },
  };
  const slow = pause();
  const recipes: Promise<unknown>[] = [];
  const shop: Awaited<ReturnType<typeof openShop>> = await openShop({}, (app, passport) => {
    app.post("/login", (request, response, next) => {
      if ("slow" in request.query) slow.handler(request, response, next);
      else next();
    });
    recipes.push(runModule(recipe("login.js", "roles.md"), { app, passport, ...variables }));
  });
  await Promise.all(recipes);

  /** Logs in from a new browser, and returns the status. */
  async function logIn(query = ""): Promise<number> {
    const path = `/login?username=7&password=right${query}`;
    return (await shop.visitor.copy().send(path, { method: "POST" })).status;
  }
  async function list() {
    return (await shop.sessions.list(7)).sessions;
  }
  async function roles() {
    return (await list()).map(({ attributes }) => attributes.get("role"));
  }
  expect(await logIn()).toBe(302);
  return { user, steps, slow, logIn, list, roles };
}

it("leaves other sessions and logins alone if the role is unchanged", async () => {
  const { slow, logIn, list, roles } = await start();
  const [before] = await list();
  const parallel = logIn("&slow");
  await slow.reached;

  expect(await logIn()).toBe(302);
  slow.release();

  expect(await parallel).toBe(302);
  expect((await list())[0]?.version).toBe(before?.version);
  expect(await roles()).toEqual(["admin", "admin", "admin"]);
});

it("writes a changed role to all sessions, and only once", async () => {
  const { user, logIn, list, roles } = await start();
  user.role = "guest";

  expect(await logIn()).toBe(302);
  const [before] = await list();
  expect(await logIn()).toBe(302);

  expect(await roles()).toEqual(["guest", "guest", "guest"]);
  expect((await list())[0]?.version).toBe(before?.version);
});

it.for(["readRole", "updateSubject", "storeSyncedRole"] as const)(
  "keeps a newer role that another login writes during %s",
  async (name) => {
    const { user, steps, logIn, roles } = await start();
    user.role = "editor";
    steps.set(name, async () => {
      user.role = "guest";
      await logIn();
    });

    expect(await logIn()).toBe(name === "readRole" ? 409 : 302);

    expect(await roles()).toEqual(["guest", "guest", "guest"]);
    // A failed login makes the next one write the role again.
    expect(user.syncedRole).toBe(name === "readRole" ? null : "guest");
  },
);

it("repeats a call that failed halfway, even if the role has changed back", async () => {
  const { user, steps, logIn, roles } = await start();
  user.role = "owner";
  steps.set("updateSubject", () => Promise.reject(new Error("unreachable")));
  expect(await logIn()).toBe(500);
  expect(await roles()).toEqual(["admin", "owner"]);
  user.role = "admin";

  expect(await logIn()).toBe(302);

  expect(await roles()).toEqual(["admin", "admin", "admin"]);
});

it("leaves no session with a withdrawn role if the users table cannot be read", async () => {
  const { user, steps, logIn, roles } = await start();
  user.role = "owner";
  steps.set("readSyncedRole", () => Promise.reject(new Error("unreachable")));
  expect(await logIn()).toBe(500);
  user.role = "admin";

  expect(await logIn()).toBe(302);

  expect(await roles()).not.toContain("owner");
});

it("repairs a newer role that a failed login has overwritten", async () => {
  const { user, steps, logIn, roles } = await start();
  user.role = "owner";
  steps.set("updateSubject", async () => {
    user.role = "guest";
    await logIn();
    steps.set("storeSyncedRole", () => Promise.reject(new Error("unreachable")));
  });
  expect(await logIn()).toBe(500);
  expect(await roles()).toEqual(["owner", "owner", "owner"]);

  expect(await logIn()).toBe(302);

  expect(await roles()).toEqual(["guest", "guest", "guest", "guest"]);
});
