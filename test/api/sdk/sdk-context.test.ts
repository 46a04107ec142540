import { StoreUnavailableError } from "#server/store/store-error.ts";
import { beforeAll, describe, expect, it } from "vitest";

import { Deployment } from "../../kit/deployment/deployment.ts";
import { wrappedStore } from "../../kit/store/wrapped-store.ts";
import type { ContextReport } from "./sdk-context-process.ts";

const CALL = "grpc.coatcheck.v1.SessionService";

let report: ContextReport;

async function runClient(...nodeArgs: string[]): Promise<ContextReport> {
  await using deployment = new Deployment();
  const authority = await deployment.startAuthority({
    // Every cache hit is then reported.
    policies: { default: { touchIntervalMs: 0 } },
    createStore: wrappedStore({
      before: (method) => {
        if (method === "list") throw new StoreUnavailableError("one partition", "no");
      },
    }),
  });
  const proxy = await deployment.startProxy(authority);
  const child = deployment.startChild("test/api/sdk/sdk-context-process.ts", {
    // A host name, so that the client also looks it up.
    args: [`localhost:${proxy.port}`],
    nodeArgs: ["--expose-gc", ...nodeArgs],
  });
  await child.waitForLine(/^idle$/);
  proxy.cut();
  proxy.heal();
  return JSON.parse((await child.waitForLine(/^\{.*/))[0]) as ContextReport;
}

beforeAll(async () => {
  report = await runClient();
});

describe("a client that is loaded, created and first used inside requests", () => {
  it("calls listeners and the logger in no request's context", () => {
    const none = ["none"];

    expect(report.callbacks).toEqual({
      onRevoked: none,
      onEnded: none,
      follow: none,
      logger: none,
    });
  });

  it("keeps no finished request in memory", () => {
    expect(report.retained).toEqual([]);
  });

  it("leaves each caller its own context", () => {
    expect(report.lost).toEqual([]);
  });

  it("does the same with --no-async-context-frame", async () => {
    const { callbacks, retained, lost } = await runClient("--no-async-context-frame");

    expect(new Set(Object.values(callbacks).flat())).toEqual(new Set(["none"]));
    expect({ retained, lost }).toEqual({ retained: [], lost: [] });
  });
});

describe("a client under gRPC auto-instrumentation", () => {
  it("starts no trace, but lets a listener start one", () => {
    expect(report.roots).toEqual(["listener"]);
  });

  it("has each caller's calls, and no others, in that caller's trace", () => {
    expect(report.children).toEqual([
      `request create > ${CALL}/CreateSession`,
      `request list > ${CALL}/ListSessions`,
      `request revoke > ${CALL}/RevokeSession`,
    ]);
  });
});
