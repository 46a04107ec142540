import type { TcpProxy } from "../../../kit/network/tcp-proxy.ts";
import { startChild } from "../../../kit/process/child.ts";
import type { WallClock } from "../../../kit/time/wall-clock.ts";
import type { ListenerOptions } from "../traffic/messages.ts";
import { RestartableProcess } from "./restartable-process.ts";

/** Runs `traffic/listener.ts`, which reads the raw revocation stream. */
export class ListenerProcess extends RestartableProcess {
  readonly links: readonly TcpProxy[];
  readonly #folder: string;

  constructor(clock: WallClock, links: readonly TcpProxy[], folder: string) {
    super("listener", clock);
    this.links = links;
    this.#folder = folder;
  }

  override start(): Promise<void> {
    const options: ListenerOptions = {
      name: this.name,
      targets: this.links.map(({ address }) => address),
      folder: this.#folder,
    };
    const child = startChild("test/guarantee/harness/traffic/listener.ts", {
      args: [JSON.stringify(options)],
      env: this.clock.env,
      onMessage: () => undefined,
    });
    this.run(child);
    return Promise.resolve();
  }
}
