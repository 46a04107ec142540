// Starts the shop with an in-memory authority. All users and sessions are lost when the process
// exits.

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";

import { createSessionClient } from "@coatcheck/client";
import { startTestAuthority } from "@coatcheck/server/testing";

import { createShop } from "./app.ts";
import { createReminderQueue } from "./reminder.ts";
import { Users } from "./users.ts";

const authority = await startTestAuthority();
const sessions = createSessionClient({
  target: authority.address,
  credentials: "plaintext", // for local development; omit it to use TLS
  tenantId: "acme",
  clientName: "shop",
});
await sessions.ready();

const users = new Users();
const password = randomBytes(8).toString("hex");
const authenticator = await users.add("ada", password);

const shop = createShop(sessions, {
  users,
  csrfSecret: randomBytes(32).toString("hex"),
  queueReminder: createReminderQueue(sessions, (text) =>
    process.stdout.write(`  Mail      ${text}\n`),
  ),
});
const server = shop.listen(Number(process.env["PORT"] ?? 3000), "127.0.0.1");
await once(server, "listening");

process.stdout.write(`
  Shop      http://localhost:${(server.address() as AddressInfo).port}
  Name      ada
  Password  ${password}

Checkout requires a one-time code. Press Enter here to print one,
or add this key to an authenticator app: ${authenticator.secret.base32}
`);
process.stdin.on("data", () => process.stdout.write(`  Code      ${authenticator.generate()}\n`));
