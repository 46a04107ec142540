// The entry point of the authority process.

import { exitOnUnhandledSignals } from "./base/process-one.ts";

exitOnUnhandledSignals();
await import("./serve.ts");
