// Tests examples/gateway as a process of its own.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { CreatedSession, SessionClient } from "@coatcheck/client";
import { startTestAuthority } from "@coatcheck/server/testing";
import { beforeEach, expect, it } from "vitest";
import { WebSocket } from "ws";

import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import type { Instance } from "../../kit/deployment/deployment.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import type { Child } from "../../kit/process/child.ts";
import { eventually } from "../../kit/time/eventually.ts";

interface Client {
  readonly socket: WebSocket;
  /** The messages so far, and then "closed <code>". */
  readonly received: string[];
}

let authority: Instance;
let issuer: SessionClient;
let folder = "";

beforeEach(async () => {
  authority = await deployment.startAuthority({ drainReconnectMs: 100 });
  issuer = deployment.sdk(authority, { deadlineMs: 60_000 });
  folder = deployment.folder();
});

async function startGateway(env: object = {}): Promise<{ child: Child; url: string }> {
  const child = deployment.startChild("examples/gateway/main.ts", {
    env: {
      ...{ COATCHECK_TARGET: authority.address, STATE_FILE: join(folder, "state"), PORT: "0" },
      ...{ SWEEP_MS: "3600000", ...env },
    },
  });
  const [url] = await child.waitForLine(/ws:\S+/);
  return { child, url };
}

async function connect(url: string, { token }: CreatedSession): Promise<Client> {
  const socket = new WebSocket(url, { headers: { authorization: `Bearer ${token.reveal()}` } });
  const received: string[] = [];
  socket.on("message", (data: Buffer) => received.push(data.toString()));
  socket.on("error", (error) => received.push(error.message));
  socket.on("close", (code) => received.push(`closed ${code}`));
  await eventually(() => received.length > 0);
  return { socket, received };
}

async function subscribe(url: string, subject: string): Promise<CreatedSession & Client> {
  const created = await issuer.create({ subject });
  const client = await connect(url, created);
  client.socket.send("subscribe news");
  await receives(client, "subscribed news");
  return { ...created, ...client };
}

async function receives({ received }: Client, line: string): Promise<void> {
  await eventually(() => {
    expect(received.at(-1)).toBe(line);
    return true;
  });
}

/** Replaces the authority with one that identifies callers, and returns the gateway's key. */
async function requireKeys(roles: readonly string[]): Promise<string> {
  const [key, serviceKey] = [newServiceKey(), newServiceKey()];
  const configurationPath = join(folder, "coatcheck.yaml");
  const callers = callersSection([
    { name: "gateway", roles, tenants: ["acme"], key },
    { name: "login", roles: ["issuer", "revoker"], tenants: ["acme"], key: serviceKey },
  ]);
  writeFileSync(configurationPath, JSON.stringify(callers));
  await issuer.close();
  await authority.close();
  authority = await deployment.startAuthority({ drainReconnectMs: 100, configurationPath });
  issuer = deployment.sdk(authority, { deadlineMs: 60_000, serviceKey });
  return key;
}

function storedSubjects(): string[] {
  const state = JSON.parse(readFileSync(join(folder, "state"), "utf8")) as {
    subscribers: { subject: string }[];
  };
  return state.subscribers.map(({ subject }) => subject);
}

it("drops the connections of ended sessions and tokens, and survives kill -9", async () => {
  const { child, url } = await startGateway();
  const [ada, bob, cy, dee, eve] = [
    await subscribe(url, "ada"),
    await subscribe(url, "bob"),
    await subscribe(url, "cy"),
    await subscribe(url, "dee"),
    await subscribe(url, "eve"),
  ];
  await issuer.revokeSubject("bob");
  await issuer.rotate(cy.token, { trigger: "privilege-change" });
  await Promise.all([receives(bob, "closed 4401"), receives(cy, "closed 4401")]);
  ada.socket.send("publish news hello there");
  await receives(dee, "message news hello there");

  await child.kill("SIGKILL");
  await issuer.revoke({ token: dee.token });
  await issuer.revokeSubject("eve");
  const restarted = await startGateway();
  await eventually(() => storedSubjects().length === 2);

  expect(storedSubjects()).toEqual(["ada", "cy"]);
  expect((await connect(restarted.url, ada)).received).toEqual(["subscribed news"]);
  expect((await connect(restarted.url, eve)).received).toEqual(["closed 4401"]);
  expect(restarted.child.stdout).not.toContain("gap");
});

it("checks its stored sessions after a gap", async () => {
  const { child, url } = await startGateway();
  await subscribe(url, "ada");
  await child.kill("SIGKILL");
  await using other = await startTestAuthority();

  const restarted = await startGateway({ COATCHECK_TARGET: other.address });

  expect(restarted.child.stdout).toContain("gap: other-deployment");
  await eventually(() => storedSubjects().length === 0);
});

it("closes a guest's connection", async () => {
  const { url } = await startGateway();

  const client = await connect(url, await issuer.create({ anonymous: true }));

  expect(client.received).toEqual(["closed 4401"]);
});

it("drops the connection of an expired session, which causes no event", async () => {
  const { url } = await startGateway({ SWEEP_MS: "100" });
  const client = await connect(
    url,
    await issuer.create({ subject: "ada", notAfterMs: Date.now() + 3_000 }),
  );

  await eventually(() => client.socket.readyState === WebSocket.CLOSED);
  expect(client.received.at(-1)).toBe("closed 4401");
});

it("prefers the service key in a file, and reports reads that fail in an outage", async () => {
  const keyFile = join(folder, "key");
  writeFileSync(keyFile, `${await requireKeys(["validator", "auditor"])}\n`);
  const { child, url } = await startGateway({
    COATCHECK_SERVICE_KEY_FILE: keyFile,
    COATCHECK_SERVICE_KEY: newServiceKey(),
    SWEEP_MS: "100",
  });
  await subscribe(url, "ada");
  await subscribe(url, "bob");
  await issuer.revokeSubject("bob");
  await eventually(() => storedSubjects().length === 1);

  await authority.close();

  await eventually(() => child.stderr.includes("Cannot check a stored session"));
  expect([child.hasEnded, storedSubjects()]).toEqual([false, ["ada"]]);
});

it("exits if it may not read sessions, and catches up once it may", async () => {
  const env = { COATCHECK_SERVICE_KEY: await requireKeys(["validator"]) };
  const { child, url } = await startGateway(env);
  await subscribe(url, "ada");

  await issuer.revokeSubject("ada");

  expect((await child.exited).code).toBe(1);
  expect(child.stderr).toContain("caller-not-allowed");
  const key = env.COATCHECK_SERVICE_KEY;
  const callers = callersSection([
    { name: "gateway", roles: ["validator", "auditor"], tenants: ["acme"], key },
  ]);
  writeFileSync(join(folder, "coatcheck.yaml"), JSON.stringify(callers));
  authority.reload();
  await startGateway(env);
  await eventually(() => storedSubjects().length === 0);
});
