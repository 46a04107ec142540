import { createMemoryHarness } from "../../kit/memory-harness.js";
import { describeRevocationLog } from "./revocation-log.contract.js";
import { describeSessionStore } from "./session-store.contract.js";

describeSessionStore("memory", createMemoryHarness);
describeRevocationLog("memory", createMemoryHarness);
