import { createMemoryHarness } from "../../kit/store/memory-harness.ts";
import { describeRevocationLog, describeSessionStore } from "./store.contract.ts";

describeSessionStore("memory", createMemoryHarness);
describeRevocationLog("memory", createMemoryHarness);
