// Runs the scan of test/store/redis/leaks.redis.test.ts with 100,000 requests, a smaller scan with
// all grpc-js tracing enabled, and a search of a service's heap.
//
//   npm run suite -- leaks 20000     with another number of requests

import { print } from "../../kit/process/print.ts";
import { searchHeap } from "./heap.ts";
import { leakScan, type ScanResult } from "./leak-scan.ts";

const REQUESTS = 100_000;
const TRACED_REQUESTS = 1_000;

let leaks = 0;

function show(title: string, result: ScanResult): void {
  const { requests, failures, secrets, delegations, signedSessions, spans, places } = result;
  print(
    `Result: ${title}, ${requests} requests, ${failures} of them refused, ${secrets} secrets, ` +
      `${delegations} of them delegation tokens, ${signedSessions} signed sessions, ${spans} exported spans`,
  );
  for (const { name, bytes, secrets: found, digests } of places) {
    const isControl = name.startsWith("control");
    const seen = digests === undefined ? "" : `, ${digests.length} digests`;
    print(`  ${name}: ${(bytes / 1e6).toFixed(2)} MB, ${found.length} secrets${seen}`);
    const isBad = isControl
      ? digests?.length === 0
      : found.length + (digests?.length ?? 0) > 0 || bytes === 0;
    if (isBad) {
      leaks += 1;
      print(`  LEAK, or nothing to search: ${[...found, ...(digests ?? [])].join("\n    ")}`);
    }
  }
}

const requests = Number(process.argv[2] ?? REQUESTS);
show("scan", await leakScan({ requests }));
show(
  "scan with GRPC_TRACE=all",
  await leakScan({
    requests: TRACED_REQUESTS,
    // grpc-js traces metadata, which must not hold a token: see docs/operations/monitoring.md.
    hasTokenInMetadata: false,
    env: { GRPC_TRACE: "all", GRPC_VERBOSITY: "DEBUG" },
  }),
);

const heap = await searchHeap({ sessions: 1_000, validations: 10_000 });
print(
  `The heap of a service after 10,000 validations: ${(heap.bytes / 1e6).toFixed(2)} MB, ` +
    `${heap.secrets.length} secrets, ${heap.sessionIds} session ids, ${heap.hits} cache hits, ` +
    `${heap.signedSessionsUsed} signed sessions used`,
);
if (heap.secrets.length > 0 || heap.sessionIds === 0) leaks += 1;

print(`Result: ${leaks} locations with a leak`);
process.exitCode = leaks === 0 ? 0 : 1;
