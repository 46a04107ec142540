// Starts the gateway. README.md lists the environment variables.

import { readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

import { createSessionClient } from "@coatcheck/client";
import { WebSocketServer } from "ws";

import { Gateway } from "./gateway.ts";
import { State } from "./state.ts";
import { serveTopics } from "./topics.ts";

const keyFile = process.env["COATCHECK_SERVICE_KEY_FILE"] ?? "";
const key = keyFile === "" ? process.env["COATCHECK_SERVICE_KEY"] : readFileSync(keyFile, "utf8");
const serviceKey = key?.trim() ?? "";

const sessions = createSessionClient({
  target: process.env["COATCHECK_TARGET"] ?? "127.0.0.1:7443",
  credentials: "plaintext", // for local development; omit it to use TLS
  tenantId: "acme",
  clientName: "gateway",
  ...(serviceKey !== "" && { serviceKey }),
});
const state = new State(process.env["STATE_FILE"] ?? "gateway-state.json");
const gateway = new Gateway(sessions, state);

function listen(): WebSocketServer {
  const port = Number(process.env["PORT"] ?? 3001);
  const server = new WebSocketServer({ host: "127.0.0.1", port, maxPayload: 4096 });
  server.on("listening", () => {
    process.stdout.write(`listening on ws://127.0.0.1:${(server.address() as AddressInfo).port}\n`);
  });
  server.on("connection", (socket, request) => {
    socket.on("error", socket.terminate.bind(socket));
    const token = request.headers.authorization?.replace(/^Bearer /i, "") ?? "";
    const binding = {
      ipAddress: request.socket.remoteAddress ?? null,
      userAgent: request.headers["user-agent"] ?? null,
    };
    gateway.admit(socket, token, binding).then(
      (connection) => {
        if (connection !== undefined) serveTopics(connection, gateway, state);
      },
      () => {
        socket.close(1011);
      },
    );
  });
  return server;
}

async function watch(): Promise<void> {
  let server: WebSocketServer | undefined;
  for await (const event of sessions.watch({ checkpoint: state.checkpoint })) {
    await gateway.handle(event);
    if (event.kind === "connected") server ??= listen();
    if (event.kind === "gap") process.stdout.write(`gap: ${event.reason}\n`);
    if (event.kind === "disconnected") process.stdout.write(`${event.error.message}\n`);
  }
}

async function sweep(): Promise<void> {
  for (;;) {
    await sleep(Number(process.env["SWEEP_MS"] ?? 30_000));
    await gateway.sweep();
  }
}

// If either fails, the process exits and its connections close.
await Promise.all([watch(), sweep()]);
