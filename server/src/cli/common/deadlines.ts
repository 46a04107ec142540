/** The deadline of each call that a command makes, in ms. One call may query all 16 partitions. */
export const COMMAND_DEADLINE_MS = 10_000;

export const HEALTH_DEADLINE_MS = 2_000;
