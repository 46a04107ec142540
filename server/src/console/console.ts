import { Access } from "./access.ts";
import { loadAssets } from "./assets.ts";
import { SessionCounts } from "./counts.ts";
import { type FeedSource, RevocationFeed } from "./feed.ts";
import { createListener, createRequestHandler } from "./http-server.ts";
import { Instances } from "./instances.ts";
import { runOperation } from "./operations.ts";

const HOST = "127.0.0.1";

export interface ConsoleOptions {
  /** The port on loopback, or 0 for a free one. */
  readonly port: number;
  /** The instances of one deployment. The caller closes their gRPC clients. */
  readonly authorities: readonly FeedSource[];
  /** The tenant that forms start with, or an empty string. */
  readonly tenant: string;
  readonly sampleUsers: readonly string[];
  /** Receives the launch URL, and a new one whenever the last has been used. */
  readonly onLink: (url: string) => void;
}

/** Starts the console. Rejects with Node's error if it cannot listen. */
export async function startConsole(options: ConsoleOptions): Promise<{ close(): Promise<void> }> {
  const { authorities, tenant } = options;
  const assets = await loadAssets();
  const listener = createListener();
  await listener.listen({ host: HOST, port: options.port });
  const instances = new Instances(authorities.map(({ instance }) => instance));
  const context = {
    info: { targets: instances.targets, tenant, sampleUsers: [...options.sampleUsers] },
    instances,
    feed: new RevocationFeed(authorities),
    counts: new SessionCounts(instances, tenant),
  };
  // The secret is in the fragment, which a browser sends neither in a request nor as a referrer.
  const access = new Access((secret) => {
    options.onLink(`http://${listener.address}/#secret=${secret}`);
  });
  listener.server.on(
    "request",
    createRequestHandler({ assets, access, runOperation: runOperation.bind(undefined, context) }),
  );
  return {
    close: async () => {
      context.counts.close();
      await Promise.all([listener.close(), context.feed.close()]);
    },
  };
}
