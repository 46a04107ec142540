import { createTenantFilter } from "#server/revocations/log/tenant-filter.js";
import type { CloseCause } from "#server/revocations/stream/watcher-types.js";
import { buildSyncResult } from "#server/revocations/sync/sync-result.js";
import type { Revision } from "#server/session/revision.js";

import { FIRST_GENERATION, ScriptedLog } from "../../unit/server/revocations/scripted-log.js";
import {
  MAX_STALENESS_MS,
  ScriptedSink,
  WatchBench,
} from "../../unit/server/revocations/watch-bench.js";
import { parseRevision, parseTime, showTime, type Words } from "./notation.js";
import { showMessage, showSync } from "./server-output.js";

/*
 * One replica of a page: the shipped tails, streams and answers to Sync, over a
 * log that the page writes, on a clock that it moves. Each step tells what every
 * stream heard because of it.
 */

type Output = readonly string[];
type Verb = (words: Words) => Output | Promise<Output>;

interface Stream {
  readonly name: string;
  readonly sink: ScriptedSink;
  heard: number;
  cause: CloseCause | undefined;
  isOver: boolean;
}

/** A generation of a page is this many of the log's, so that the page can name one between two. */
const GENERATION_STEP = 500_000;

/** See the head of this file. */
export class ServerWorld {
  readonly #bench: WatchBench;
  readonly #streams: Stream[] = [];
  readonly #verbs: Readonly<Record<string, Verb>> = {
    append: (words) => this.#append(words),
    fork: (words) => this.#fork(words),
    freeze: (words) => this.#freeze(words),
    thaw: () => this.#thaw(),
    wait: (words) => this.#wait(words),
    watch: (words) => this.#watch(words),
    read: (words) => this.#read(words),
    sync: (words) => this.#sync(words),
    drain: (words) => this.#drain(words),
  };

  private constructor(bench: WatchBench) {
    this.#bench = bench;
  }

  /** Starts the replica that the page's first directive, `replica`, describes. */
  static async start(words: Words): Promise<ServerWorld> {
    const log = new ScriptedLog(words.count("retention") ?? 10_000);
    const ring = words.count("ring");
    words.end();
    const bench = new WatchBench(ring === undefined ? {} : { ringCapacity: ring }, log);
    return new ServerWorld(await bench.start());
  }

  /** Does what a directive says, and tells what came of it and what the streams heard. */
  async run(words: Words): Promise<Output> {
    const verb = this.#verbs[words.verb];
    if (verb === undefined) throw words.error("there is no such verb");
    const output = await verb(words);
    words.end();
    await this.#bench.pass(0);
    const lines = [...output, ...this.#streams.flatMap(showNews)];
    return lines.length === 0 ? ["nothing is said"] : lines;
  }

  #append(words: Words): Output {
    const partition = words.count("partition") ?? 0;
    const tenantId = words.option("tenant") ?? "acme";
    const all = words.has("all");
    this.#bench.log.appendMany(partition, Number(words.next("how many")), { tenantId, all });
    return [];
  }

  async #fork(words: Words): Promise<Output> {
    this.#bench.log.fork(words.count("partition") ?? 0, words.count("lost") ?? 0);
    // No nudge tells of it: the timer finds it.
    await this.#bench.pass(100);
    return [];
  }

  #freeze(words: Words): Output {
    this.#bench.log.held.add(words.count("partition") ?? 0);
    return [];
  }

  #thaw(): Output {
    this.#bench.log.releaseHeld();
    return [];
  }

  async #wait(words: Words): Promise<Output> {
    const ms = parseTime(words.next("a time"));
    await this.#bench.pass(ms);
    return [`${showTime(ms)} later`];
  }

  async #watch(words: Words): Promise<Output> {
    const sink = new ScriptedSink();
    sink.reading = !words.has("not-reading");
    const tenants = words.names("tenant");
    const stream: Stream = {
      name: words.next("a name"),
      sink,
      heard: 0,
      cause: undefined,
      isOver: false,
    };
    this.#streams.push(stream);
    this.#bench.watchers
      .serve(
        {
          identity: { caller: "local", clientName: stream.name, instanceId: "1", sdkVersion: "0" },
          filter: createTenantFilter(tenants.length === 0 ? undefined : tenants),
          position: positionsOf(words),
          deploymentId: "deployment",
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
    // Opened waits for a pull that starts after the stream did, and those are spaced.
    await this.#bench.pass(20);
    return [];
  }

  #read(words: Words): Output {
    const name = words.next("the stream");
    const stream = this.#streams.find((each) => each.name === name);
    if (stream === undefined) throw words.error(`no stream is called ${name}`);
    stream.sink.reading = true;
    stream.sink.take();
    return [];
  }

  async #sync(words: Words): Promise<Output> {
    const { hub, clock } = this.#bench;
    const tenants = words.names("tenant");
    const answer = buildSyncResult(
      { hub, clock, maxStalenessMs: MAX_STALENESS_MS },
      {
        identity: { caller: "a" },
        position: positionsOf(words),
        filter: createTenantFilter(tenants.length === 0 ? undefined : tenants),
      },
    );
    // As long as a partition may be silent.
    await this.#bench.pass(MAX_STALENESS_MS / 6);
    return showSync(await answer, pageGeneration);
  }

  #drain(words: Words): Output {
    const withinMs = parseTime(words.next("a time"));
    this.#bench.watchers.drain(withinMs).catch(() => undefined);
    return [];
  }
}

function positionsOf(words: Words): ReadonlyMap<number, Revision> {
  const position = words.rest().map((text) => {
    const { partition, generation, sequence } = parseRevision(text);
    return { partition, generation: logGeneration(generation), sequence };
  });
  return new Map(position.map((revision) => [revision.partition, revision]));
}

function logGeneration(generation: number): number {
  return FIRST_GENERATION + (generation - 1) * GENERATION_STEP;
}

function pageGeneration(generation: number): number {
  return (generation - FIRST_GENERATION) / GENERATION_STEP + 1;
}

function showNews(stream: Stream): Output {
  const news = stream.sink.messages.slice(stream.heard);
  stream.heard = stream.sink.messages.length;
  const lines = news.map((message) => `${stream.name}: ${showMessage(message, pageGeneration)}`);
  if (stream.cause === undefined || stream.isOver) return lines;
  stream.isOver = true;
  return [...lines, `${stream.name}: ended: ${stream.cause}`];
}
