/**
 * Reads the machine's monotonic clock, in milliseconds. Unlike `Clock.monotonicMs`, it has the same
 * origin in every process on the machine, so readings from different processes can be compared.
 */
export function machineNowMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
