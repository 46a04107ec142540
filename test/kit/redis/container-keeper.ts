// Starts a Redis container, and removes it and its volume when the parent process disconnects or
// ends, even by SIGKILL. Sends the parent one `KeeperReport`, or none if no engine is running.

import { RedisContainer } from "@testcontainers/redis";
import { getContainerRuntimeClient } from "testcontainers";

export type KeeperReport = { readonly url: string } | { readonly failure: string };

const HOST = "127.0.0.1";
/** The time limit for the removal, so that a frozen engine does not keep this process alive. */
const REMOVAL_TIMEOUT_MS = 60_000;

// The Testcontainers reaper would publish its own port on every interface, and removes containers
// for any peer that connects to it.
process.env["TESTCONTAINERS_RYUK_DISABLED"] = "true";

/** Set before the engine is asked for a container. Resolves to its id, unless the request fails. */
let creation: Promise<string | undefined> | undefined;
let endCreation: ((id?: string) => void) | undefined;

class LoopbackRedis extends RedisContainer {
  protected override beforeContainerCreated(): Promise<void> {
    // Testcontainers has no option for the address of a published port.
    this.hostConfig.PortBindings = { "6379/tcp": [{ HostIp: HOST, HostPort: "0" }] };
    creation = new Promise((resolve) => (endCreation = resolve));
    return Promise.resolve();
  }

  protected override containerCreated(id: string): Promise<void> {
    endCreation?.(id);
    return Promise.resolve();
  }
}

async function start(image: string): Promise<KeeperReport> {
  const client = await getContainerRuntimeClient().catch(() => process.exit());
  const { host, hostIps } = client.info.containerRuntime;
  if (!hostIps.some(({ address }) => address === HOST)) {
    return { failure: `the engine publishes ports on ${host}, and the tests use only ${HOST}` };
  }
  try {
    const container = await new LoopbackRedis(image).withStartupTimeout(30_000).start();
    return { url: `redis://${HOST}:${container.getPort()}` };
  } catch (error) {
    endCreation?.();
    return { failure: error instanceof Error ? error.message : String(error) };
  }
}

async function remove(id: string): Promise<void> {
  const { container } = await getContainerRuntimeClient();
  try {
    await container.getById(id).remove({ force: true, v: true });
  } catch (error) {
    // Testcontainers removes a container that does not become ready.
    if ((error as { statusCode?: number }).statusCode !== 404) throw error;
  }
}

// The parent may have ended while this process loaded its modules.
if (!process.connected) process.exit();
await new Promise((resolve, reject) => {
  for (const event of ["disconnect", "SIGINT", "SIGTERM", "SIGHUP"]) process.on(event, resolve);
  // With a callback, a closed channel is not an uncaught error.
  start(String(process.argv[2])).then((report) => process.send?.(report, () => undefined), reject);
});
setTimeout(() => {
  throw new Error(`Cannot remove the Redis container within ${REMOVAL_TIMEOUT_MS} ms`);
}, REMOVAL_TIMEOUT_MS);
const id = await creation;
if (id !== undefined) await remove(id);
process.exit();
