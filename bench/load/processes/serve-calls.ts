/** The functions that a process offers to its scenario. Arguments and results travel as JSON. */
export type Calls = Readonly<Record<string, (...args: never[]) => unknown>>;

export type CallResult = { readonly value?: unknown } | { readonly error: string };

/** Serves the calls of `startRemote`, and exits when the parent process disconnects. */
export function serveCalls(calls: Calls): void {
  process.on("message", ({ name, args }: { name: string; args: never[] }) => {
    Promise.resolve()
      .then(() => calls[name]?.(...args))
      .then(
        (value) => process.send?.({ value }),
        (error: unknown) => process.send?.({ error: String(error) }),
      );
  });
  for (const event of ["disconnect", "SIGTERM"]) process.on(event, () => process.exit());
  console.log("takes calls");
}
