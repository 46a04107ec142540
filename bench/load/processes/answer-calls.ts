/** The functions that a process offers to its scenario. Arguments and results travel as JSON. */
export type Calls = Readonly<Record<string, (...args: never[]) => unknown>>;

/** The result of a call, or its failure. */
export type Answer = { readonly value?: unknown } | { readonly error: string };

/** Answers the calls of `startRemote`, and ends the process when the caller has gone. */
export function answerCalls(calls: Calls): void {
  process.on("message", ({ name, args }: { name: string; args: never[] }) => {
    Promise.resolve()
      .then(() => calls[name]?.(...args))
      .then(
        (value) => process.send?.({ value }),
        (error: unknown) => process.send?.({ error: String(error) }),
      );
  });
  process.on("disconnect", () => process.exit());
  console.log("takes calls");
}
