/*
 * Runs the `replica` scenarios.
 *
 * Each step prints what each stream received, and `events: N` is the number of events in a message.
 * The defaults are partition 0 and tenant `acme`.
 *
 * - `replica [retention=] [ring=]`: Starts the instance. The log keeps `retention` events per
 *   partition, 10,000 by default. The instance keeps `ring` events in memory, by default as in
 *   production, and polls every 100 ms.
 *   `before=` is the number of events in partition 0 before the instance starts.
 * - `append N [partition=] [tenant=] [all]`: Commits N events.
 * - `fork [partition=] [lost=]`: Simulates a failover that loses the last `lost` events, 0 by
 *   default. The generation increases by 2, so the skipped number is an unknown generation.
 * - `freeze partition=`, `thaw`: Stop and resume the store's responses for one partition.
 * - `wait T`: Advances time.
 * - `watch W POSITION… [tenant=] [not-reading] [sparse]`, `read W`: Open a stream, for all tenants
 *   unless `tenant=` is given. A `not-reading` stream reads nothing until `read W`. `sparse` sets
 *   `sparse_progress`.
 * - `sync POSITION… [tenant=]`: Sends a Sync request. If a partition is frozen, time advances until
 *   the instance stops waiting for it.
 * - `item ID [renewal] [may-wait] POSITION…`: Writes a Sync to the Sync stream, complete or in the
 *   short form, and advances time by 20 ms. The step in which the result arrives prints its fields
 *   that are not empty, or the reason of its error.
 *   `look-back` asks for past events, from the revisions of `floors=`, and `no-keys` leaves out
 *   `signed_session_keys_id`.
 * - `allow TENANT…`, `redeploy`: `allow` sets the tenants that the Sync stream's caller may access,
 *   at first `acme`. `redeploy` changes the `deployment_id` that its items must match.
 * - `drain T`: Shuts the instance down.
 */

import { IncidentTracker } from "#server/revocations/log/incident-tracker.ts";
import { createTenantFilter } from "#server/revocations/log/tenant-filter.ts";
import type { CloseCause } from "#server/revocations/stream/watcher-types.ts";
import { toWireRevision } from "#server/session/codec/convert.ts";
import type { Revision } from "#server/session/revision.ts";
import { StreamSyncsRequest, StreamSyncsResponse, SyncRevocationsRequest } from "@coatcheck/proto";

import {
  byPartition,
  FIRST_GENERATION,
  ScriptedLog,
} from "../../unit/server/revocations/scripted-log.ts";
import {
  MAX_STALENESS_MS,
  ScriptedSink,
  WatchBench,
} from "../../unit/server/revocations/watch-bench.ts";
import { type Directive, parseRevision, parseTime, showTime } from "./notation.ts";
import { showItemResult, showMessage, showSync } from "./server-output.ts";
import { type ServedCall, SyncService } from "./sync-service.ts";

/*
 * Runs a `replica` scenario on the real log tails, streams and Sync code, with a scripted log and a
 * manual clock. Each step prints the messages that each stream received.
 */

type Output = readonly string[];
type Handler = (directive: Directive) => Output | Promise<Output>;

interface Stream {
  readonly name: string;
  readonly sink: ScriptedSink;
  printed: number;
  cause: CloseCause | undefined;
  isOver: boolean;
}

/** Scenario generations are this far apart in the log, so that a fork can skip one. */
const GENERATION_STEP = 500_000;

export class ServerRunner {
  readonly #bench: WatchBench;
  readonly #streams: Stream[] = [];
  readonly #service: SyncService;
  /** The results of the Sync stream that have not been printed. */
  readonly #results: string[] = [];
  #syncStream: ServedCall | undefined;
  readonly #handlers: Readonly<Record<string, Handler>> = {
    append: (directive) => this.#append(directive),
    fork: (directive) => this.#fork(directive),
    freeze: (directive) => this.#freeze(directive),
    thaw: () => this.#thaw(),
    wait: (directive) => this.#wait(directive),
    watch: (directive) => this.#watch(directive),
    read: (directive) => this.#read(directive),
    sync: (directive) => this.#sync(directive),
    item: (directive) => this.#item(directive),
    allow: (directive) => this.#allow(directive),
    redeploy: () => this.#redeploy(),
    drain: (directive) => this.#drain(directive),
  };

  private constructor(bench: WatchBench) {
    const { hub, clock } = bench;
    const incidents = new IncidentTracker(clock, MAX_STALENESS_MS);
    this.#bench = bench;
    this.#service = new SyncService({ hub, clock, incidents, maxStalenessMs: MAX_STALENESS_MS });
  }

  static async start(directive: Directive): Promise<ServerRunner> {
    const log = new ScriptedLog(directive.count("retention") ?? 10_000);
    const ring = directive.count("ring");
    log.appendMany(0, directive.count("before") ?? 0, { tenantId: "acme" });
    directive.end();
    const bench = new WatchBench(ring === undefined ? {} : { ringCapacity: ring }, log);
    return new ServerRunner(await bench.start());
  }

  /** Runs a directive, and returns its output and the messages that the streams received. */
  async run(directive: Directive): Promise<Output> {
    const verb = this.#handlers[directive.verb];
    if (verb === undefined) throw directive.error("there is no such verb");
    const output = await verb(directive);
    directive.end();
    await this.#bench.pass(0);
    const lines = [
      ...output,
      ...this.#results.splice(0),
      ...this.#streams.flatMap(showNewMessages),
    ];
    return lines.length === 0 ? ["nothing is said"] : lines;
  }

  #append(directive: Directive): Output {
    const partition = directive.count("partition") ?? 0;
    const tenantId = directive.option("tenant") ?? "acme";
    const all = directive.has("all");
    this.#bench.log.appendMany(partition, Number(directive.next("how many")), { tenantId, all });
    return [];
  }

  async #fork(directive: Directive): Promise<Output> {
    this.#bench.log.fork(directive.count("partition") ?? 0, directive.count("lost") ?? 0);
    // A fork sends no notification, so wait for the next poll.
    await this.#bench.pass(100);
    return [];
  }

  #freeze(directive: Directive): Output {
    this.#bench.log.held.add(directive.count("partition") ?? 0);
    return [];
  }

  #thaw(): Output {
    this.#bench.log.releaseHeld();
    return [];
  }

  async #wait(directive: Directive): Promise<Output> {
    const ms = parseTime(directive.next("a time"));
    await this.#bench.pass(ms);
    return [`${showTime(ms)} later`];
  }

  async #watch(directive: Directive): Promise<Output> {
    const sink = new ScriptedSink();
    sink.reading = !directive.has("not-reading");
    const tenants = directive.names("tenant");
    const hasSparseProgress = directive.has("sparse");
    const stream: Stream = {
      name: directive.next("a name"),
      sink,
      printed: 0,
      cause: undefined,
      isOver: false,
    };
    this.#streams.push(stream);
    this.#bench.watchers
      .serve(
        {
          identity: { caller: "local", clientName: stream.name, instanceId: "1", sdkVersion: "0" },
          filter: createTenantFilter(tenants.length === 0 ? undefined : tenants),
          position: byPartition(positionsOf(directive)),
          deploymentId: "deployment",
          hasSparseProgress,
        },
        sink,
      )
      .then(
        (cause) => {
          stream.cause = cause;
        },
        () => {
          stream.cause = "ended";
        },
      );
    // Opened needs a pull that starts after the stream, and pulls are rate-limited.
    await this.#bench.pass(20);
    return [];
  }

  #read(directive: Directive): Output {
    const name = directive.next("the stream");
    const stream = this.#streams.find((each) => each.name === name);
    if (stream === undefined) throw directive.error(`no stream is called ${name}`);
    stream.sink.reading = true;
    stream.sink.take();
    return [];
  }

  async #sync(directive: Directive): Promise<Output> {
    const tenants = directive.names("tenant");
    const result = this.#bench.sync(
      positionsOf(directive),
      tenants.length === 0 ? undefined : tenants,
    );
    return showSync(await result, scenarioGeneration);
  }

  /** Writes an item to the Sync stream, which the first item opens. */
  async #item(directive: Directive): Promise<Output> {
    const id = Number(directive.next("the id"));
    const $case = directive.has("renewal") ? "renewal" : "sync";
    const mayWait = directive.has("may-wait");
    const looksBack = directive.has("look-back");
    const signedSessionKeysId = looksBack && !directive.has("no-keys") ? "" : undefined;
    const floors = directive.names("floors").map(logRevision).map(toWireRevision);
    const position = positionsOf(directive).map(toWireRevision);
    const deploymentId = $case === "sync" ? "deployment" : "";
    const value = SyncRevocationsRequest.create({
      position,
      deploymentId,
      mayWait,
      signedSessionKeysId,
      lookBack: looksBack ? { floors } : undefined,
    });
    const items = [{ id, timeoutMs: MAX_STALENESS_MS / 4, request: { $case, value } } as const];
    this.#syncStream ??= this.#service.open().on("response", (message: Buffer) => {
      const results = StreamSyncsResponse.decode(message).items;
      this.#results.push(...results.flatMap((each) => showItemResult(each, scenarioGeneration)));
    });
    this.#syncStream.emit("data", Buffer.from(StreamSyncsRequest.encode({ items }).finish()));
    // Pulls for Syncs are rate-limited.
    await this.#bench.pass(20);
    return [];
  }

  #allow(directive: Directive): Output {
    this.#service.allow(directive.rest());
    return [];
  }

  #redeploy(): Output {
    this.#service.deploymentId = "another";
    return [];
  }

  #drain(directive: Directive): Output {
    const withinMs = parseTime(directive.next("a time"));
    this.#bench.watchers.drain(withinMs).catch(() => undefined);
    return [];
  }
}

function positionsOf(directive: Directive): readonly Revision[] {
  return directive.rest().map(logRevision);
}

function logRevision(text: string): Revision {
  const { partition, generation, sequence } = parseRevision(text);
  return { partition, generation: logGeneration(generation), sequence };
}

function logGeneration(generation: number): number {
  return FIRST_GENERATION + (generation - 1) * GENERATION_STEP;
}

function scenarioGeneration(generation: number): number {
  return (generation - FIRST_GENERATION) / GENERATION_STEP + 1;
}

function showNewMessages(stream: Stream): Output {
  const messages = stream.sink.messages.slice(stream.printed);
  stream.printed = stream.sink.messages.length;
  const lines = messages.map(
    (message) => `${stream.name}: ${showMessage(message, scenarioGeneration)}`,
  );
  if (stream.cause === undefined || stream.isOver) return lines;
  stream.isOver = true;
  return [...lines, `${stream.name}: ended: ${stream.cause}`];
}
