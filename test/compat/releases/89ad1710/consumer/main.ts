// This program covers what the release added or changed. The earlier releases' cover the rest.

import { randomUUID } from "node:crypto";

import { createSessionClient } from "@coatcheck/client";

import { useAdapters } from "./adapters.js";
import { useFakes } from "./fakes.js";
import { useSdk } from "./sdk.js";

const [target = ""] = process.argv.slice(2);

await using client = createSessionClient({
  target,
  credentials: "plaintext",
  tenantId: randomUUID(),
  clientName: "shop",
  deadlineMs: 60_000,
  cacheBytesMax: 1_000_000,
});
await client.ready();

await useSdk(client);
await useAdapters(client);
await useFakes(client);
process.stdout.write("done\n");
