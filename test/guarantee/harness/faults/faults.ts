import { CLOCK_FAULTS } from "./clocks.js";
import { DISK_FAULTS } from "./disk.js";
import type { Fault } from "./fault.js";
import { INCIDENT_FAULTS } from "./incident.js";
import { ITEM_STREAM_FAULTS } from "./item-streams.js";
import { NETWORK_FAULTS } from "./network.js";
import { PROCESS_FAULTS } from "./processes.js";
import { REDIS_FAULTS } from "./redis.js";
import { RESOURCE_FAULTS } from "./resources.js";

export const ALL_FAULTS: readonly Fault[] = [
  ...PROCESS_FAULTS,
  ...NETWORK_FAULTS,
  ...ITEM_STREAM_FAULTS,
  ...REDIS_FAULTS,
  ...DISK_FAULTS,
  ...CLOCK_FAULTS,
  ...INCIDENT_FAULTS,
  ...RESOURCE_FAULTS,
];
