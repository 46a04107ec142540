import type { AuthorityOptions } from "#server/authority/create-authority.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import type { Store } from "#server/store/store.ts";
import {
  RotationTrigger,
  SetIncidentModeRequest,
  type SetIncidentModeResponse,
  ValidationOutcome,
  WatchRevocationsRequest,
  type WatchRevocationsResponse,
} from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { type SessionApi, failure, invoke } from "../../kit/clients/session-api.ts";
import type { Instance } from "../../kit/deployment/deployment.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { boundStore, storeUnderTest } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

type CreateStore = NonNullable<AuthorityOptions["createStore"]>;

const MINUTE = { seconds: 60n, nanos: 0 };
const SECOND = { seconds: 1n, nanos: 0 };
const NOTHING = { seconds: 0n, nanos: 0 };

let arePullsBlocked = false;
let shared: Store | undefined;
let sets = 0;
let leaders: number[] = [];
let holdBack: Promise<void> | undefined;

beforeEach(() => {
  arePullsBlocked = false;
  shared = undefined;
  sets = 0;
  leaders = [];
  holdBack = undefined;
});

/** All instances of a test share one store. `arePullsBlocked` affects only the second instance. */
const createStore: CreateStore = (options) => {
  const first = shared;
  if (first === undefined) {
    const store = storeUnderTest.create(options);
    shared = {
      ...boundStore(store),
      setIncident: async (command) => {
        sets += 1;
        if (command.leads) leaders.push(command.partition);
        return await store.setIncident(command);
      },
    };
    return shared;
  }
  return {
    ...boundStore(first),
    log: {
      onNotification: () => () => undefined,
      pull: async (...request) => {
        if (arePullsBlocked) throw new StoreUnavailableError("Cannot pull: the test cut it", "no");
        return await first.log.pull(...request);
      },
      pullHistory: (...request) => first.log.pullHistory(...request),
    },
    setIncident: async (command) => {
      if (command.partition === 12) await holdBack;
      return await first.setIncident(command);
    },
    close: () => Promise.resolve(),
  };
};

async function startInstance(): Promise<Instance> {
  // An SDK learns a change of the mode from its next Sync.
  return await deployment.startAuthority({ ...PRODUCTION_TIMING.authority, createStore });
}

async function setIncident(
  { admin }: SessionApi,
  request: Partial<SetIncidentModeRequest>,
): Promise<SetIncidentModeResponse> {
  const defaults = SetIncidentModeRequest.create({ lasts: MINUTE });
  return await invoke(admin.setIncidentMode.bind(admin), { ...defaults, ...request });
}

/** Returns the distinct incident modes of the partitions. */
async function modes(): Promise<ReadonlySet<string>> {
  const found = await Promise.all(
    Array.from({ length: 16 }, async (_, partition) => {
      const { incident } = (await shared?.log.pull(partition, undefined, 1)) ?? {};
      return `${incident?.stopCaching} ${incident?.maxStalenessMs}`;
    }),
  );
  return new Set(found);
}

async function opened(api: SessionApi): Promise<WatchRevocationsResponse["body"]> {
  const stream = api.revocations.watchRevocations(WatchRevocationsRequest.create());
  stream.on("error", () => undefined);
  const first = await new Promise<WatchRevocationsResponse>((resolve) => {
    stream.once("data", resolve);
  });
  stream.cancel();
  return first.body;
}

describe("a lowered staleness bound", () => {
  it("is sent with every Validate, Sync and Opened, by every instance", async () => {
    const first = await startInstance();
    const second = await startInstance();
    const { token } = await first.api.create();
    await setIncident(first.api, { maxStaleness: SECOND });

    for (const { api } of [first, second]) {
      // A Sync pulls before it responds, so the instance now knows the mode.
      expect((await api.sync()).maxStaleness).toEqual(SECOND);
      expect((await api.validate(token)).maxStaleness).toEqual(SECOND);
      expect(await opened(api)).toMatchObject({ $case: "opened", value: { maxStaleness: SECOND } });
    }
  });

  it("reaches an SDK with its next Sync, and so does its end", async () => {
    const { api, address } = await startInstance();
    const service = deployment.sdk(address);
    await service.ready({ signal: AbortSignal.timeout(60_000) });

    await setIncident(api, { maxStaleness: SECOND });
    await eventually(() => service.status().maxStalenessMs === 1_000);
    await setIncident(api, { lasts: NOTHING });
    await eventually(() => service.status().maxStalenessMs === 3_000);
  });
});

describe("an instance that missed the start of an incident", () => {
  it("allows no caching until it can pull again", async () => {
    const { api } = await startInstance();
    const isolated = await startInstance();
    const { token } = await api.create();
    await eventually(async () => (await isolated.api.validate(token)).cacheable);

    arePullsBlocked = true;
    await setIncident(api, { stopCaching: true });
    await eventually(async () => !(await isolated.api.validate(token)).cacheable);
    await setIncident(api, { lasts: NOTHING });
    expect((await isolated.api.validate(token)).cacheable).toBe(false);

    arePullsBlocked = false;
    const { outcome } = await eventually(async () => {
      const response = await isolated.api.validate(token);
      return response.cacheable && response;
    });
    expect(outcome).toBe(ValidationOutcome.VALID);
  });

  it("applies the mode from its first response if it starts during the incident", async () => {
    const { api } = await startInstance();
    const { token } = await api.create();
    await setIncident(api, { stopCaching: true, stopCreating: true });

    const late = await startInstance();

    expect(await late.api.validate(token)).toMatchObject({
      cacheable: false,
      maxStaleness: NOTHING,
    });
    expect(await failure(late.api.create())).toMatchObject({ code: "RESOURCE_EXHAUSTED" });
  });
});

describe("stopped caching", () => {
  it("still lets a new service become ready", async () => {
    const { api, address } = await startInstance();
    const { token } = await api.create();
    await setIncident(api, { stopCaching: true });
    const service = deployment.sdk(address);

    await service.ready({ signal: AbortSignal.timeout(60_000) });
    const responses = [await service.validate(token), await service.validate(token)];

    expect(responses).toMatchObject([{ source: "authority" }, { source: "authority" }]);
    await setIncident(api, { lasts: NOTHING });
    await warmCache(service, token);
  });

  it("ends automatically, and cache hits resume", async () => {
    const { api, address } = await startInstance();
    const { token } = await api.create();
    const service = deployment.sdk(address);
    await setIncident(api, { stopCaching: true, lasts: { seconds: 0n, nanos: 300_000_000 } });

    await warmCache(service, token);
  });
});

describe("stopped creation", () => {
  it("refuses to create and to log in, changes nothing, and lets tokens rotate", async () => {
    const { api } = await startInstance();
    const anonymous = await api.create({ subject: "" });
    const { token } = await api.create();
    await setIncident(api, { stopCreating: true });
    await api.sync();

    const logIn = { token: anonymous.token, trigger: RotationTrigger.LOGIN, bindSubject: "bob" };
    expect(await failure(api.create())).toMatchObject({ metadata: { incident: "stop_creating" } });
    expect(await failure(api.rotate(logIn))).toMatchObject({
      metadata: { incident: "stop_creating" },
    });
    const rotated = await api.rotate({ token, trigger: RotationTrigger.REAUTHENTICATION, aal: 2 });

    expect(rotated.outcome).toBe(ValidationOutcome.VALID);
    expect((await api.validate(anonymous.token)).outcome).toBe(ValidationOutcome.VALID);
    expect((await api.list({ subject: "bob" })).sessions).toEqual([]);
    await setIncident(api, { lasts: NOTHING });
    await api.sync();
    expect((await api.rotate(logIn)).outcome).toBe(ValidationOutcome.VALID);
  });
});

describe("two concurrent SetIncidentMode calls", () => {
  it("leave the last one's mode in every partition if one is overtaken halfway", async () => {
    const { api } = await startInstance();
    const slow = await startInstance();
    let release: (() => void) | undefined;
    holdBack = new Promise((resolve) => {
      release = resolve;
    });
    const overtaken = setIncident(slow.api, { stopCaching: true });
    await eventually(() => sets === 15);
    await setIncident(api, { maxStaleness: SECOND });
    release?.();
    await overtaken;

    expect(await modes()).toEqual(new Set(["true undefined"]));
  });

  it("need a second round, whereas a single call gets its rank from one partition and writes each once", async () => {
    const { api } = await startInstance();

    await setIncident(api, { stopCaching: true });

    expect(sets).toBe(16);
    expect(leaders).toEqual([0]);
  });

  it("leave one of the two modes in every partition, never a mixture", async () => {
    const { api } = await startInstance();
    for (let round = 0; round < 20; round += 1) {
      await Promise.all([
        setIncident(api, { stopCaching: true }),
        setIncident(api, { maxStaleness: SECOND }),
        setIncident(api, { lasts: NOTHING }),
      ]);

      expect((await modes()).size).toBe(1);
    }
  });

  it("hold after the leading partition has lost its rank in a failover", async () => {
    const { api } = await startInstance();
    const hour = 3_600_000;
    const ahead = {
      lastsMs: 0,
      maxStalenessMs: undefined,
      stopCaching: false,
      stopCreating: false,
      rank: Date.now() + hour,
      leads: true,
      eventId: "ahead",
      audit: undefined,
      reasonAdmin: "",
    };
    await shared?.setIncident({ ...ahead, partition: 9 });

    await setIncident(api, { stopCaching: true });

    expect((await shared?.log.pull(9, undefined, 1))?.incident).toMatchObject({
      stopCaching: true,
    });
  });
});
