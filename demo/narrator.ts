import { styleText } from "node:util";

import ora from "ora";

/** Prints the demo's output: one line for each result, and a spinner during waits. */
export interface Narrator {
  chapter(title: string): void;
  fact(text: string): void;
  /**
   * Shows `text` while `work` runs, and then prints the line that `tell` returns for its result.
   */
  wait<T>(text: string, work: Promise<T>, tell: (result: T) => string): Promise<T>;
}

/** Creates a narrator that uses colour and a spinner on a terminal, and plain lines otherwise. */
export function createNarrator(stream: NodeJS.WriteStream): Narrator {
  function colour(style: "bold" | "green", text: string): string {
    return styleText(style, text, { stream, validateStream: true });
  }
  function fact(text: string): void {
    stream.write(`  ${colour("green", "✓")} ${text}\n`);
  }
  // On a terminal with zero columns (`script`, some CI systems), ora would clear lines endlessly.
  const isWatched = stream.isTTY && stream.columns > 0;
  return {
    chapter: (title) => {
      stream.write(`\n${colour("bold", title)}\n`);
    },
    fact,
    wait: async (text, work, tell) => {
      // `discardStdin: false` leaves Ctrl-C to the terminal. `prefixText` is used instead of ora's
      // `indent`, which leaves the cursor in the middle of the cleared line.
      const spinner = ora({
        text,
        stream,
        prefixText: " ",
        isSilent: !isWatched,
        discardStdin: false,
      }).start();
      try {
        const result = await work;
        spinner.stop();
        fact(tell(result));
        return result;
      } catch (error) {
        spinner.fail();
        throw error;
      }
    },
  };
}
