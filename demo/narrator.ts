import { styleText } from "node:util";

import ora from "ora";

/** Prints the demo's output: one line for each result, and a spinner during waits. */
export interface Narrator {
  heading(title: string): void;
  success(text: string): void;
  /** Shows `text` while `work` runs, and then prints the description of its result. */
  wait<T>(text: string, work: Promise<T>, describe: (result: T) => string): Promise<T>;
}

/** Creates a narrator that uses colour and a spinner on a terminal, and plain lines otherwise. */
export function createNarrator(stream: NodeJS.WriteStream): Narrator {
  function colour(style: "bold" | "green", text: string): string {
    return styleText(style, text, { stream, validateStream: true });
  }
  function success(text: string): void {
    stream.write(`  ${colour("green", "✓")} ${text}\n`);
  }
  // On a terminal with zero columns (`script`, some CI systems), ora would clear lines endlessly.
  const isInteractive = stream.isTTY && stream.columns > 0;
  return {
    heading: (title) => {
      stream.write(`\n${colour("bold", title)}\n`);
    },
    success,
    wait: async (text, work, describe) => {
      // `discardStdin: false` leaves Ctrl-C to the terminal. `prefixText` is used instead of ora's
      // `indent`, which leaves the cursor in the middle of the cleared line.
      const spinner = ora({
        text,
        stream,
        prefixText: " ",
        isSilent: !isInteractive,
        discardStdin: false,
      }).start();
      try {
        const result = await work;
        spinner.stop();
        success(describe(result));
        return result;
      } catch (error) {
        spinner.fail();
        throw error;
      }
    },
  };
}
