// This program covers what the release added or changed. The earlier releases' cover the rest.

import { randomUUID } from "node:crypto";

import { createSessionClient } from "@coatcheck/client";

import { useAdapters } from "./adapters.js";
import { useGeneratedClient } from "./generated-client.js";

const [target = ""] = process.argv.slice(2);
const tenantId = randomUUID();

await using client = createSessionClient({
  target,
  credentials: "plaintext",
  tenantId,
  clientName: "shop",
  deadlineMs: 60_000,
});
await client.ready();

await useAdapters(client);
await useGeneratedClient(target, client, tenantId);
process.stdout.write("done\n");
