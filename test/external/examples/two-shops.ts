import { randomBytes } from "node:crypto";
import { createServer, type RequestListener } from "node:http";

import type { SessionClient } from "@coatcheck/client";
import type { TOTP } from "otpauth";

import { createShop } from "../../../examples/shop/app.ts";
import { Users } from "../../../examples/shop/users.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { listenDuringTest } from "../../kit/network/listen.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import { PASSWORD } from "./shopper.ts";

interface TwoShops {
  /** The origins of the instances. Cookies ignore ports, so both receive the same cookies. */
  readonly one: string;
  readonly two: string;
  readonly authenticator: TOTP;
  /** The proxy between both instances and the authority. */
  readonly network: TcpProxy;
  /** A client that bypasses the proxy, so that outages do not affect it. */
  readonly sessions: SessionClient;
  /** The tokens of the queued reminders, which no worker runs. */
  readonly reminders: readonly string[];
}

/** Starts an authority and two instances, each with its own cache, until the test ends. */
export async function startTwoShops(users = new Users()): Promise<TwoShops> {
  // An outage shows only after the staleness bound.
  const authority = await deployment.startAuthority({
    ...PRODUCTION_TIMING.authority,
    policies: { unlimited: { maxSessionsPerSubject: 0 } },
  });
  const network = await deployment.startProxy(authority);
  const reminders: string[] = [];
  const options = {
    users,
    csrfSecret: randomBytes(32).toString("hex"),
    queueReminder: (token: string) => reminders.push(token),
  };

  async function startShop(): Promise<string> {
    const sessions = connect(network.address);
    await sessions.ready();
    return `http://localhost:${await serve(createShop(sessions, options))}`;
  }

  const [one, two, authenticator] = await Promise.all([
    startShop(),
    startShop(),
    users.add("ada", PASSWORD),
  ]);
  return { one, two, authenticator, network, reminders, sessions: connect(authority.address) };
}

/** Serves on a free port until the test ends, and returns the port. */
export async function serve(listener: RequestListener): Promise<number> {
  return await listenDuringTest(createServer({ keepAliveTimeout: 120_000 }, listener));
}

function connect(target: string): SessionClient {
  return deployment.sdk(target, { clientName: "shop" });
}
