const WIDTH = 30;

/**
 * Shows the number of scanned keys on standard error. It updates one line on a terminal, and
 * otherwise prints a line for every 10 %.
 */
export class ProgressBar {
  readonly #total: number;
  #tenths = 0;

  constructor(total: number) {
    this.#total = total;
  }

  show(keys: number): void {
    // The count can exceed the total, because keys are added and removed during the scan.
    const share = keys >= this.#total ? 1 : keys / this.#total;
    const bar = "#".repeat(Math.floor(share * WIDTH)).padEnd(WIDTH, ".");
    const line = `[${bar}] ${Math.floor(share * 100)} %, ${keys} of ${this.#total} keys scanned`;
    const tenths = Math.floor(share * 10);
    if (process.stderr.isTTY) process.stderr.write(`\r${line}`);
    else if (tenths > this.#tenths) process.stderr.write(`${line}\n`);
    this.#tenths = tenths;
  }

  end(): void {
    if (process.stderr.isTTY) process.stderr.write("\n");
  }
}
