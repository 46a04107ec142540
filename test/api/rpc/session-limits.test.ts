// The session limits of the built-in policies, and of a user who has sessions of several policies.

import { randomBytes, randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";

import { describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";

const suite = suiteDeployment();
const file = join(suite.folder(), "key");
writeFileSync(file, randomBytes(32).toString("base64"));
const configuration = {
  policies: {
    own: { idle_timeout: "1h" },
    unlimited: { max_sessions_per_subject: 0 },
    two: { max_sessions_per_subject: 2 },
    pair: { max_sessions_per_subject: 2 },
    denying: { limit_action: "deny" },
    exact: { touch_interval: "0s" },
  },
  // Encrypted attributes precede the policy's name in a session's data.
  encryption: { keys: [{ id: "a", file }], write_key: "a" },
};
const { url } = await suite.startRedis({ config: { appendonly: "yes" } });
const authorities = {
  memory: await suite.startAuthority({ configuration }),
  Redis: await suite.startAuthority({ configuration, redis: { url } }),
};

describe.each(["memory", "Redis"] as const)("session limits in %s", (store) => {
  const { api } = authorities[store];

  function newUser() {
    const subject = randomUUID();
    const evicted: string[] = [];
    async function logIn(policy: string, count = 1) {
      const sessions = [];
      for (let number = 0; number < count; number += 1) {
        const attributes = new Map([["cart", "x".repeat(200)]]);
        const created = await api.create({ subject, policy, attributes });
        evicted.push(...created.evicted);
        sessions.push({ id: created.session?.sessionId ?? "", token: created.token });
        // Sessions of one millisecond have no defined order.
        if (number < 2) await setTimeout(2);
      }
      return sessions;
    }
    async function policies(): Promise<Record<string, number>> {
      const { sessions } = await api.list({ subject, pageSize: 500 });
      const groups = Map.groupBy(sessions, ({ policy }) => policy);
      return Object.fromEntries([...groups].map(([name, { length }]) => [name, length]));
    }
    return { logIn, policies, evicted };
  }

  it.each(["default", "remember-me", "own"])("%s ends none of ten devices", async (policy) => {
    const user = newUser();

    await user.logIn(policy, 10);

    expect(await user.policies()).toEqual({ [policy]: 10 });
  });

  it("the 101st login ends the least recently used session", async () => {
    const user = newUser();
    const [oldest, unused] = await user.logIn("exact", 100);
    await api.validate(oldest?.token ?? "");
    expect(user.evicted).toEqual([]);

    await user.logIn("default");

    expect(user.evicted).toEqual([unused?.id]);
  });

  it.each([
    ["web", 3],
    ["two", 2],
  ])("%s ends the oldest of %d sessions", async (policy, limit) => {
    const user = newUser();

    const [oldest] = await user.logIn(policy, limit + 1);

    expect(user.evicted).toEqual([oldest?.id]);
  });

  it("a policy that sets only its action applies it at three sessions", async () => {
    const user = newUser();
    await user.logIn("denying", 3);

    expect(await failure(user.logIn("denying"))).toMatchObject({ reason: "SESSION_LIMIT_REACHED" });
  });

  it.for([
    ["default", "unlimited", 6, 4],
    ["default", "express-session", 120, 4],
    ["web", "unlimited", 6, 3],
    ["web", "express-session", 20, 3],
    ["web", "default", 3, 3],
    ["web", "remember-me", 6, 3],
  ] as const)("logins under %s end no session of %s", async ([policy, other, count, left]) => {
    const user = newUser();
    await user.logIn(other, count);

    await user.logIn(policy, 4);

    expect(await user.policies()).toEqual({ [other]: count, [policy]: left });
  });

  it("policies with equal limits share them, and a higher limit counts a lower one's sessions", async () => {
    const user = newUser();
    await user.logIn("two", 2);

    await user.logIn("pair");
    expect(await user.policies()).toEqual({ two: 1, pair: 1 });

    await user.logIn("web", 2);
    expect(await user.policies()).toEqual({ pair: 1, web: 2 });
  });
});
