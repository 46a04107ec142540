import { systemClock } from "#server/base/clock.ts";
import type { Finding } from "#server/store/redis/doctor/finding.ts";
import { inspectRedis } from "#server/store/redis/doctor/inspect-redis.ts";
import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import { applyJournals, revokeEverything } from "#server/store/redis/restore.ts";
import { ValidationOutcome } from "@coatcheck/proto";
import { type ServiceError, status } from "@grpc/grpc-js";

import type { Instance } from "../../../kit/deployment/deployment.ts";
import { deployment } from "../../../kit/deployment/vitest.ts";
import type { TcpProxy } from "../../../kit/network/tcp-proxy.ts";
import { withLeastPrivilege } from "../../../kit/redis/acl.ts";
import type { RedisServer } from "../../../kit/redis/start-redis.ts";
import { CollectedLog } from "../../../kit/telemetry/collected-log.ts";
import { eventually } from "../../../kit/time/eventually.ts";

export const L_MS = 3_000;

const POLL = { intervalMs: 50 };

/** An authority instance that relies on votes. It keeps its journal through a restart. */
export class Member {
  journalPath: string;
  log = new CollectedLog();
  readonly #options: Pick<RedisStoreOptions, "url" | "voter">;
  #instance: Instance | undefined;

  constructor(options: Pick<RedisStoreOptions, "url" | "voter">) {
    this.#options = options;
    this.journalPath = deployment.folder();
  }

  get instance(): Instance {
    if (this.#instance === undefined) throw new Error("The instance is not running");
    return this.#instance;
  }

  async start(overrides: Partial<RedisStoreOptions> = {}): Promise<void> {
    await this.stop();
    this.log = new CollectedLog();
    const { journalPath, log } = this;
    this.#instance = await deployment.startAuthority({
      maxStalenessMs: L_MS,
      metricsListen: { host: "127.0.0.1", port: 0 },
      redis: { ...this.#options, needsVotes: true, journalPath, log, ...overrides },
    });
  }

  async stop(): Promise<void> {
    await this.#instance?.close();
    this.#instance = undefined;
  }

  async outcome(token: string): Promise<string> {
    try {
      const { outcome } = await this.instance.api.validate(token);
      return Object.entries(ValidationOutcome).find(([, value]) => value === outcome)?.[0] ?? "";
    } catch (error) {
      return status[(error as ServiceError).code];
    }
  }

  async until(token: string, expected: string): Promise<void> {
    await eventually(async () => (await this.outcome(token)) === expected, POLL);
  }

  /** Returns the first result that is not a failure. */
  async firstOutcome(token: string): Promise<string> {
    return await eventually(async () => {
      const outcome = await this.outcome(token);
      return outcome !== "UNAVAILABLE" && outcome;
    }, POLL);
  }

  async untilLogged(text: string): Promise<void> {
    await eventually(() => this.log.entries.some(({ message }) => message.includes(text)), POLL);
  }

  async untilReady(): Promise<void> {
    await eventually(() => this.instance.isReady, POLL);
  }

  async revoke(sessionId: string): Promise<object> {
    return await this.instance.api.revoke({ target: { $case: "sessionId", value: sessionId } });
  }

  async login(): Promise<{ token: string; sessionId: string }> {
    const { token, session } = await eventually(() => this.instance.api.create(), POLL);
    return { token, sessionId: session?.sessionId ?? "" };
  }
}

/** A member with its own endpoint, which a test can lead to either Redis. */
interface RoutedMember extends Member {
  readonly endpoint: TcpProxy;
}

/** Starts a primary, its replica and three voters with the documented permissions. */
export async function startFleet() {
  const { namespace } = deployment;
  const old = await deployment.startRedis({ config: { appendonly: "yes", appendfsync: "no" } });
  const next = await deployment.startRedis({ replicaOf: old });
  const login = new URL(await withLeastPrivilege(old.url));
  await withLeastPrivilege(next.url);

  function urlOf({ port }: { port: number }): string {
    return Object.assign(new URL(login), { port: String(port) }).href;
  }

  async function join(voter: number | undefined): Promise<RoutedMember> {
    const endpoint = await deployment.startProxy(old);
    const member = new Member({ url: urlOf(endpoint), voter });
    await member.start();
    return Object.assign(member, { endpoint });
  }

  async function doctor(server: RedisServer): Promise<Finding | undefined> {
    const options = { url: urlOf(server), namespace, clock: systemClock, needsVotes: true };
    return (await inspectRedis(options)).find(({ check }) => check === "voters");
  }

  async function untilAllVote(server: RedisServer): Promise<void> {
    await eventually(async () => (await doctor(server))?.level === "ok", { intervalMs: 500 });
  }

  /** Promotes the replica once it has all the data. The old primary stays writable. */
  async function promote(): Promise<void> {
    await old.admin.set("marker", "replicated");
    await old.admin.wait(1, 0);
    await next.admin.replicaof("NO", "ONE");
  }

  async function restore(server: RedisServer, { revokeAll = false } = {}): Promise<void> {
    const settings = { maxStalenessMs: L_MS, logRetention: 10_000, needsVotes: true, voter: 0 };
    const options = { url: urlOf(server), namespace, ...settings };
    const paths = voters.map(({ journalPath }) => journalPath);
    await (revokeAll ? revokeEverything(options) : applyJournals(options, paths));
  }

  const voters = await Promise.all([join(0), join(1), join(2)]);
  for (const voter of voters) await voter.untilReady();
  await untilAllVote(old);
  return { old, next, voters, join, doctor, untilAllVote, promote, restore };
}
