const WIDTH = 30;

/** Shows on standard error how many keys were looked at: in place on a terminal, else a line for each tenth. */
export class ProgressBar {
  readonly #total: number;
  #tenths = 0;

  constructor(total: number) {
    this.#total = total;
  }

  show(keys: number): void {
    // Keys come and go during the walk.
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
