// The entry point of the authority process.

import { exitOnUnhandledSignals } from "./base/process-one.js";

exitOnUnhandledSignals();
await import("./serve.js");
