import { dirname, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";

import {
  createSessionClient,
  InvalidArgumentError,
  type Logger,
  type SessionClient,
  type SessionClientOptions,
} from "@coatcheck/client";
import { SessionGate } from "@coatcheck/client/http";

import { type Clock, systemClock } from "../base/clock.js";
import { isLoopback, type ListenAddress } from "../base/listen-address.js";
import type { Log } from "../base/log.js";
import { LiveFile } from "../configuration/live-file.js";
import { ConfigurationFileError } from "../configuration/read-file.js";
import { createExposition } from "../telemetry/exposition.js";
import { startMetricsServer } from "../telemetry/metrics-server.js";
import { Decider, type Gated } from "./decider.js";
import { createExtAuthzServer } from "./ext-authz.js";
import { createHttpApi } from "./http-api.js";
import { type Listener, listenGrpc, listenHttp } from "./listeners.js";
import { readSettings } from "./settings.js";

type Protocol = "http" | "grpc" | "metrics";

/** The options of an edge. */
export interface EdgeOptions {
  /** The path of the edge's YAML file, which is reloaded when it changes. */
  readonly configurationPath: string;
  /** The SDK options for connecting to the authority. */
  readonly authority: Omit<SessionClientOptions, "tenantId" | "tenantIds" | "clientName">;
  /** The listen address of each protocol. A protocol without an address is not served. */
  readonly listen: Readonly<Partial<Record<Protocol, ListenAddress | undefined>>>;
  /**
   * Allows non-loopback addresses, although the edge has no TLS and does not authenticate the
   * proxy.
   */
  readonly dangerousPlaintext?: boolean | undefined;
  readonly log: Log;
  readonly clock?: Clock;
}

/** A running edge. */
export interface Edge {
  readonly addresses: Readonly<Partial<Record<Protocol, string>>>;
  /** Reloads the YAML file. If it is invalid, the current settings stay in effect. */
  reload(): void;
  close(): Promise<void>;
}

/** A listen address is unavailable, or is not allowed without `dangerousPlaintext`. */
export class ListenError extends Error {}

/**
 * Starts an edge, even if the authority is unreachable. Rejects with a `ConfigurationFileError` or
 * a `ListenError`.
 */
export async function startEdge(options: EdgeOptions): Promise<Edge> {
  const { log, clock = systemClock } = options;
  const metrics = createExposition();
  const settings = followFile({
    ...options,
    authority: { meterProvider: metrics.provider, ...options.authority },
  });
  const { sessions } = settings.current;
  const decisions = metrics.provider
    .getMeter("coatcheck")
    .createCounter("coatcheck.edge.decisions", {
      description:
        "Requests that the edge checked, by rule and by result code (ok, or the reason for the refusal)",
    });
  const decider = new Decider({ settings, clock, log, decisions });
  const api = createHttpApi({
    decider,
    publicKeys: async () => (await settings.current.signer?.publicKeys) ?? [],
  });
  const listeners: Listener[] = [];
  const addresses: Partial<Record<Protocol, string>> = {};

  async function close(): Promise<void> {
    settings.stop();
    await Promise.all(listeners.splice(0).map((listener) => listener.close()));
    await sessions.close();
  }

  async function serve(protocol: Protocol, start: (listen: ListenAddress) => Promise<Listener>) {
    const listen = options.listen[protocol];
    if (listen === undefined) return;
    const failed = `Cannot listen on ${listen.host}:${listen.port} (--${protocol})`;
    if (!isLoopback(listen.host) && options.dangerousPlaintext !== true) {
      throw new ListenError(
        `${failed}: this is not a loopback address, and the edge has no TLS. ` +
          "Run the edge on the same machine as its proxy, or pass --dangerous-plaintext.",
      );
    }
    const listener = await start(listen).catch(() => {
      throw new ListenError(
        `${failed}: the port is in use or needs privileges, or this machine does not have that address.`,
      );
    });
    listeners.push(listener);
    addresses[protocol] = listener.address;
  }

  try {
    await serve("http", (listen) => listenHttp(api, listen));
    await serve("grpc", (listen) => listenGrpc(createExtAuthzServer(decider), listen));
    await serve("metrics", (listen) => startMetricsServer({ metrics, listen, log }));
  } catch (error) {
    await close();
    throw error;
  }
  settings.start();
  // Connect before the first request. The SDK client logs connection failures itself.
  sessions.ready().catch(() => undefined);
  return { addresses, reload: settings.reload.bind(settings), close };
}

/** Loads the YAML file. Each reload builds a new gate, and all gates share one SDK client. */
function followFile(options: EdgeOptions): LiveFile<Gated & { sessions: SessionClient }> {
  const { configurationPath: path, authority, log, clock = systemClock } = options;
  const shared = { clock, logger: loggerOf(log) };
  return new LiveFile({
    path,
    log,
    build(text, before, follow) {
      const read = readSettings(text, (named) => {
        const found = resolve(dirname(path), named);
        follow(found);
        return found;
      });
      if (before !== undefined && !isDeepStrictEqual(read.client, before.client)) {
        throw new ConfigurationFileError(
          "the set of tenants or cache_entries_max has changed; restart the edge to apply this change",
        );
      }
      try {
        const sessions =
          before?.sessions ??
          createSessionClient({
            ...shared,
            ...authority,
            ...read.client,
            clientName: "coatcheck-edge",
          });
        return {
          ...read,
          sessions,
          gate: new SessionGate(sessions, { ...shared, ...read.gateOptions }),
        };
      } catch (error) {
        throw error instanceof InvalidArgumentError
          ? new ConfigurationFileError(error.message)
          : error;
      }
    },
  });
}

function loggerOf(log: Log): Logger {
  function at(level: "info" | "warn"): Logger["info"] {
    return (message, fields = {}) => {
      log[level](
        Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, String(value)])),
        message,
      );
    };
  }
  return { info: at("info"), warn: at("warn") };
}
