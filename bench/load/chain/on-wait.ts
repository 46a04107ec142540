/** Returns the result of `work`, and calls `listener` if it had to wait for I/O or a timer. */
export async function onWait<Result>(work: Promise<Result>, listener: () => void): Promise<Result> {
  let isPending = true;
  // A tick that a microtask schedules runs after all microtasks, and before any I/O.
  queueMicrotask(() => {
    process.nextTick(() => {
      if (isPending) listener();
    });
  });
  try {
    return await work;
  } finally {
    isPending = false;
  }
}
