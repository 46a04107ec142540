import { createMemoryHarness } from "../../kit/store/memory-harness.js";
import { describeRevocationLog, describeSessionStore } from "./store.contract.js";

describeSessionStore("memory", createMemoryHarness);
describeRevocationLog("memory", createMemoryHarness);
