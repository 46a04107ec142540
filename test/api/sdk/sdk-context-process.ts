// A service with request contexts and gRPC auto-instrumentation, which loads the SDK and creates
// its client inside requests. It prints a `ContextReport` as its last line.

import { AsyncLocalStorage } from "node:async_hooks";
import { createRequire } from "node:module";

import { context, createContextKey } from "@opentelemetry/api";
import { GrpcInstrumentation } from "@opentelemetry/instrumentation-grpc";

import { traceService } from "../../kit/telemetry/service-traces.ts";
import { eventually } from "../../kit/time/eventually.ts";

/** What the service observed. */
export interface ContextReport {
  /** For each callback, the requests whose context it ran in; `none` stands for no request. */
  readonly callbacks: Record<string, string[]>;
  /** The requests that had another context after an `await`. */
  readonly lost: string[];
  /** The finished requests that the garbage collector could not free. */
  readonly retained: string[];
  /** The names of the spans without a parent, except for those of the requests. */
  readonly roots: string[];
  /** The other spans, as `parent > child`. */
  readonly children: string[];
}

interface Request {
  readonly name: string;
}

const REQUEST_KEY = createContextKey("request");
const [target = ""] = process.argv.slice(2);

const traces = traceService();
new GrpcInstrumentation().setTracerProvider(traces.tracerProvider);
// Without a loader hook, the instrumentation patches only modules that are loaded with `require`.
createRequire(import.meta.url)("@grpc/grpc-js");

const storages = [new AsyncLocalStorage<Request>()];
const requests: WeakRef<Request>[] = [];
const lost: string[] = [];
const callbacks: ContextReport["callbacks"] = {};

function currentRequests(): (Request | undefined)[] {
  const traced = context.active().getValue(REQUEST_KEY) as Request | undefined;
  return [traced, ...storages.map((storage) => storage.getStore())];
}

function recordContext(callback: string): void {
  const names = currentRequests().map((request) => request?.name ?? "none");
  callbacks[callback] = [...new Set([...(callbacks[callback] ?? []), ...names])];
}

/** Runs `work` with a store in every storage, and in a trace of its own. */
async function serve<Result>(name: string, work: () => Result): Promise<Awaited<Result>> {
  const request = { name };
  requests.push(new WeakRef(request));
  async function handle(): Promise<Awaited<Result>> {
    const result = await work();
    if (currentRequests().some((current) => current !== request)) lost.push(name);
    return result;
  }
  let inStorages = handle;
  for (const storage of storages) {
    const inner = inStorages;
    inStorages = async () => await storage.run(request, inner);
  }
  return await context.with(context.active().setValue(REQUEST_KEY, request), () =>
    traces.request(`request ${name}`, inStorages),
  );
}

const { createTestClient: createService, warmCache: warm } = await serve(
  "load",
  () => import("../../kit/clients/sdk.ts"),
);
// Node's module cache keeps the request that loaded a module.
requests.length = 0;
storages.push(new AsyncLocalStorage());

function log(): void {
  recordContext("logger");
}
const options = { touchFlushMs: 100, logger: { info: log, warn: log } };
const service = await serve("construct", () => createService(target, options));
const issuer = await serve("construct", () => createService(target, options));
const own = await serve("create", () => service.create({ subject: "ada" }));
const other = await serve("create", () => issuer.create({ subject: "bob" }));
await serve("listen", () => {
  service.onEnded(() => {
    recordContext("onEnded");
  });
  service.onRevoked(() => {
    recordContext("onRevoked");
    traces.tracerProvider.getTracer("service").startSpan("listener").end();
    // With `--no-async-context-frame`, this changes the resource that the listener runs in.
    storages[0]?.enterWith({ name: "listener" });
  });
});
await serve("ready", () => service.ready());
const follows = [];
for (const { token } of [own, other]) {
  await serve("validate", () => warm(service, token.reveal()));
  const { signal } = await serve("follow", () => service.follow(token));
  signal.addEventListener("abort", recordContext.bind(undefined, "follow"));
  follows.push(signal);
}
const watch = service.watch();
await serve("watch", () => watch.next());
// The test's store fails this call, and the client then sends health checks.
await serve("list", () => service.list("ada").catch(() => undefined));
await eventually(() => service.status().isStreaming);

await serve("revoke", () => service.revoke({ token: own.token }));
await serve("revoke", () => issuer.revoke({ token: other.token }));
for (const signal of follows) await eventually(() => signal.aborted);
await eventually(() => service.status().awaitedEnds.sessions === 0);

let retained: string[] = [];
await eventually(
  () => {
    gc?.();
    retained = requests.flatMap((request) => request.deref()?.name ?? []);
    return retained.length === 0;
  },
  { timeoutMs: 5_000, intervalMs: 100 },
).catch(() => undefined);

const { syncs, streamsOpened } = service.status().counters;
process.stdout.write("idle\n");
await eventually(() => {
  const { counters } = service.status();
  const hasReconnected = counters.streamsOpened > streamsOpened && counters.syncs > syncs + 1;
  return hasReconnected && counters.touchesReported > 0;
});
await Promise.all([service.close(), issuer.close()]);
// Closing cancels the streams, whose spans would end only afterwards.
process.once("beforeExit", () => {
  const spans = traces.spans();
  const names = new Map(spans.map((span) => [span.spanContext().spanId, span.name]));
  const roots = new Set<string>();
  const children = new Set<string>();
  for (const { name, parentSpanContext: parent } of spans) {
    if (parent !== undefined) children.add(`${names.get(parent.spanId) ?? "?"} > ${name}`);
    else if (!name.startsWith("request ")) roots.add(name);
  }
  const report = { callbacks, lost, retained, roots: [...roots], children: [...children] };
  process.stdout.write(`${JSON.stringify(report satisfies ContextReport)}\n`);
});
