// This program covers what the release added or changed. The earlier release's covers the rest.

import { randomUUID } from "node:crypto";

import { createSessionClient } from "@coatcheck/client";

import { useAdapters } from "./adapters.js";
import { useGeneratedClient } from "./generated-client.js";
import { useResults } from "./results.js";
import { useSdk } from "./sdk.js";
import { useCustomTransport } from "./transport.js";

const [target = ""] = process.argv.slice(2);
const tenantId = randomUUID();

await using client = createSessionClient({
  target,
  credentials: "plaintext",
  tenantId,
  clientName: "shop",
  deadlineMs: 60_000,
  followUnprovenMaxMs: 60_000,
  batching: true,
});
await client.ready();

await useSdk(client);
await useResults(client, client.tenant(tenantId));
await useAdapters(client);
await useGeneratedClient(target, client.tenant(tenantId), tenantId);
await useCustomTransport();
process.stdout.write("done\n");
