import type { TcpProxy } from "../../../kit/network/tcp-proxy.js";
import { startChild } from "../../../kit/process/child.js";
import type { WallClock } from "../../../kit/time/wall-clock.js";
import type { Carried } from "../history.js";
import type { Report, ServiceNews, ServiceOptions, Shared, Success } from "../traffic/messages.js";
import { SiteProcess } from "./restartable-process.js";

/** The ways from one service to one replica of the authority. */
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
  /** Called with what it tells the other services. */
  readonly onShared: (shared: Shared) => void;
}

/** A service, and its ways to the authority. */
export class ServiceProcess extends SiteProcess {
  readonly links: readonly ServiceLinks[];
  /** How its validations have travelled, as it reported last. */
  carried: Carried = { streamed: 0, unary: 0, cut: 0, late: 0 };
  readonly #options: ServiceProcessOptions;
  #report: Report | undefined;
  readonly #succeeded = new Set<Success>();

  constructor(options: ServiceProcessOptions) {
    super(options.name, options.clock);
    this.links = options.links;
    this.#options = options;
  }

  /** True if its memory may be trusted and its stream is open. */
  get isWell(): boolean {
    return this.#report?.state === "fresh" && this.#report.isStreaming;
  }

  /** The kinds of calls that succeeded since `forget`. */
  get succeeded(): ReadonlySet<Success> {
    return this.#succeeded;
  }

  override start(): Promise<void> {
    const { name, links, seed, folder, onShared } = this.#options;
    this.forget();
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
        const news = message as ServiceNews;
        if (news.kind !== "report") {
          onShared(news);
          return;
        }
        this.#report = news;
        this.carried = news.carried;
        for (const success of news.succeeded) this.#succeeded.add(success);
      },
    });
    this.run(child);
    return Promise.resolve();
  }

  /** The time of its wall clock, as it reported last. */
  get wallMs(): number | undefined {
    return this.#report?.wallMs;
  }

  /** Tells it what another service told. */
  hear(shared: Shared): void {
    this.order(shared);
  }

  /** Forgets what it has reported so far. */
  forget(): void {
    this.#report = undefined;
    this.#succeeded.clear();
  }
}

function addressOf(links: readonly TcpProxy[]): string {
  return `ipv4:${links.map(({ address }) => address).join(",")}`;
}
