import { useGeneratedClient } from "./generated-client.js";
import { useSdk } from "./sdk.js";
import { useTestAuthority } from "./testing.js";
import { useCustomTransport } from "./transport.js";

const [target = ""] = process.argv.slice(2);

await useSdk(target);
await useGeneratedClient(target);
await useCustomTransport();
await useTestAuthority();
process.stdout.write("done\n");
