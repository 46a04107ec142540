/**
 * Resolves after `delayMs`. Unlike the timers of a `Clock`, this keeps the process alive, which the
 * last steps of a shutdown need.
 */
export async function sleep(delayMs: number): Promise<void> {
  await new Promise<void>((resolve) => {
    setTimeout(resolve, delayMs);
  });
}
