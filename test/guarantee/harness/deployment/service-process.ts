import type { TcpProxy } from "../../../kit/network/tcp-proxy.ts";
import { startChild } from "../../../kit/process/child.ts";
import type { WallClock } from "../../../kit/time/wall-clock.ts";
import type { TransportCounts } from "../history.ts";
import type {
  Report,
  ServiceMessage,
  ServiceOptions,
  Broadcast,
  Success,
} from "../traffic/messages.ts";
import { RestartableProcess } from "./restartable-process.ts";

/** The proxies between one service and one authority instance. */
interface ServiceLinks {
  /** Validations, Syncs and every other call. */
  readonly calls: TcpProxy;
  readonly stream: TcpProxy;
}

interface ServiceProcessOptions {
  readonly name: string;
  readonly links: readonly ServiceLinks[];
  readonly seed: number;
  readonly folder: string;
  readonly clock: WallClock;
  readonly onBroadcast: (broadcast: Broadcast) => void;
}

export class ServiceProcess extends RestartableProcess {
  readonly links: readonly ServiceLinks[];
  transportCounts: TransportCounts | undefined;
  readonly #options: ServiceProcessOptions;
  #report: Report | undefined;
  readonly #succeeded = new Set<Success>();

  constructor(options: ServiceProcessOptions) {
    super(options.name, options.clock);
    this.links = options.links;
    this.#options = options;
  }

  /** True if the cache is fresh and the revocation stream is open. */
  get isHealthy(): boolean {
    return this.#report?.state === "fresh" && this.#report.isStreaming;
  }

  /** The kinds of calls that succeeded since `clearReports`. */
  get succeeded(): ReadonlySet<Success> {
    return this.#succeeded;
  }

  override start(): Promise<void> {
    const { name, links, seed, folder, onBroadcast } = this.#options;
    this.clearReports();
    const options: ServiceOptions = {
      name,
      target: addressOf(links.map(({ calls }) => calls)),
      watchTarget: addressOf(links.map(({ stream }) => stream)),
      seed,
      folder,
    };
    const child = startChild("test/guarantee/harness/traffic/service.ts", {
      args: [JSON.stringify(options)],
      env: this.clock.env,
      onMessage: (message) => {
        const serviceMessage = message as ServiceMessage;
        if (serviceMessage.kind !== "report") {
          onBroadcast(serviceMessage);
          return;
        }
        this.#report = serviceMessage;
        this.transportCounts = serviceMessage.transportCounts;
        for (const success of serviceMessage.succeeded) this.#succeeded.add(success);
      },
    });
    this.run(child);
    return Promise.resolve();
  }

  get wallMs(): number | undefined {
    return this.#report?.wallMs;
  }

  relay(broadcast: Broadcast): void {
    this.send(broadcast);
  }

  issueExemptTokens(): void {
    this.send({ kind: "issue-exempt" });
  }

  clearReports(): void {
    this.#report = undefined;
    this.#succeeded.clear();
  }
}

function addressOf(links: readonly TcpProxy[]): string {
  return `ipv4:${links.map(({ address }) => address).join(",")}`;
}
