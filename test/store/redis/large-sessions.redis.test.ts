// Sessions of up to 64 KiB. `api` accepts gRPC's default of 4 MB, so a larger response fails a test.

import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { session, type SessionOptions } from "@coatcheck/client/express-session";
import {
  BatchValidateSessionsRequest,
  type BatchValidateSessionsResponse,
  RotationTrigger,
  SessionServiceClient,
} from "@coatcheck/proto";
import { credentials, status } from "@grpc/grpc-js";
import type { RequestHandler } from "express";
import expressSession from "express-session";
import { expect, inject, it } from "vitest";

import { startApplication } from "../../adapters/express-session/application.ts";
import { Visitor } from "../../adapters/express-session/visitor.ts";
import { failure } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";

const POLICY = {
  max_attribute_bytes: 65_536,
  max_private_attribute_bytes: 24_576,
  max_sessions_per_subject: 0,
  history_versions: 2,
};

function sized(bytes: number, letter = "v"): Map<string, string> {
  return new Map([["k", letter.repeat(bytes - 1)]]);
}

async function start(count: number, { url = inject("redisUrl"), more = {} } = {}) {
  const configuration = { policies: { default: POLICY }, ...more };
  const instance = await deployment.startAuthority({ configuration, redis: { url } });
  const tokens: string[] = [];
  while (tokens.length < count)
    tokens.push((await instance.api.create({ attributes: sized(65_536), label: "l" })).token);
  return { api: instance.api, address: instance.address, tokens };
}

it("allows 64 KiB from the login on, with encryption and the lowest request limit", async () => {
  const file = join(deployment.folder(), "key");
  writeFileSync(file, randomBytes(32).toString("base64"));
  const encryption = { keys: [{ id: "a", file }], write_key: "a" };
  const { api } = await start(0, { more: { encryption, limits: { receive_bytes_max: 131_072 } } });
  const visit = await api.create({ subject: "", attributes: sized(24_576) });
  const anonymous = [
    await failure(api.create({ subject: "", attributes: sized(24_577) })),
    await failure(api.update({ sessionId: visit.session?.sessionId ?? "", set: sized(24_577) })),
  ];

  const login = await api.rotate({
    token: visit.token,
    trigger: RotationTrigger.LOGIN,
    bindSubject: "ada",
    attributes: sized(65_536),
    privateAttributes: sized(24_576),
  });
  const sessionId = login.session?.sessionId ?? "";
  await api.update({ sessionId, set: sized(65_536, "w") });

  for (const { message } of anonymous) expect(message).toContain("give the session a subject");
  expect((await api.validate(login.token)).session?.attributes).toEqual(sized(65_536, "w"));
  const { history } = await api.get(sessionId, { includeHistory: true });
  expect(history?.entries.at(-1)?.attributes).toEqual(sized(65_536));
  expect((await failure(api.update({ sessionId, set: sized(65_537) }))).message).toContain(
    "(at most 65536)",
  );
  expect((await failure(api.update({ sessionId, setPrivate: sized(24_577) }))).message).toContain(
    "(at most 24576)",
  );
});

it("fails only the items that overflow a batch, and serves them in retries", async () => {
  const { api, address, tokens } = await start(1);
  const client = new SessionServiceClient(address, credentials.createInsecure(), {
    "grpc.max_receive_message_length": 8 * 2 ** 20,
  });
  deployment.defer(() => {
    client.close();
  });
  let pending = [...Array.from({ length: 255 }, () => tokens).flat(), (await api.create()).token];
  const failed: number[] = [];

  while (pending.length > 0) {
    const request = BatchValidateSessionsRequest.create({
      items: pending.map((token) => ({ token, tenantId: "acme" })),
    });
    const { items } = await new Promise<BatchValidateSessionsResponse>((resolve, reject) => {
      client.batchValidateSessions(request, (error, response) => {
        if (error) reject(error);
        else resolve(response);
      });
    });
    const codes = items.map(({ result }) => result?.$case === "status" && result.value.code);
    pending = pending.filter((_, index) => codes[index] === status.RESOURCE_EXHAUSTED);
    expect(pending.every((token) => token === tokens[0])).toBe(true);
    failed.push(pending.length);
  }

  expect(failed).toEqual([128, 1, 0]);
});

// Redis returns a sorted set whose members are within this length in a single scan.
it.for(["64", "128"])(
  "pages through all sessions with zset-max-listpack-value %s",
  async (length) => {
    const { url } = await deployment.startRedis({ config: { "zset-max-listpack-value": length } });
    const { api } = await start(110, { url });

    for (const method of ["list", "find"] as const) {
      const ids: string[] = [];
      let pageToken = "";
      do {
        const page = await api[method]({ pageSize: 256, pageToken });
        ids.push(...page.sessions.map(({ sessionId }) => sessionId));
        pageToken = page.nextPageToken;
      } while (pageToken !== "");
      expect([ids.length, new Set(ids).size]).toEqual([110, 110]);
    }
  },
);

it("updates all sessions of a subject, and bounds a lookup and the SDK's cache", async () => {
  const { address, tokens } = await start(60);
  const sessions = deployment.sdk(address, { cacheBytesMax: 4 * 65_536 });

  await sessions.ready();
  const updated = await sessions.updateSubject("alice", { set: sized(65_536, "w") });
  for (const token of tokens.slice(0, 8)) await sessions.validate(token);
  const found = await sessions.lookup("l", { clientId: "" });

  expect(updated.updatedCount).toBe(60);
  expect(sessions.status().entries).toBe(4);
  expect([found.sessions.length, found.isTruncated]).toEqual([53, true]);
});

it("logs in and moves a 52 KB express-session under the policy that init writes", async () => {
  const directory = join(deployment.folder(), "setup");
  await runCli(["init", directory]);
  const [configuration = ""] = readFileSync(join(directory, "coatcheck.yaml"), "utf8").split(
    "callers:",
  );
  const sessions = deployment.sdk(
    await deployment.startAuthority({ configuration, redis: { url: inject("redisUrl") } }),
  );
  const tokenCache = JSON.stringify({ AccessToken: { secret: "t".repeat(52_000) } });
  async function serve(middleware: RequestHandler) {
    return await startApplication(middleware, (app) => {
      // Like Microsoft's sample, it stores the tokens and the user at once, and does not regenerate.
      app.get("/redirect", (request, response) => {
        Object.assign(request.session, { cart: tokenCache, userId: "ada" });
        response.redirect("/");
      });
    });
  }
  const shared = {
    secret: "s",
    store: new expressSession.MemoryStore(),
    resave: false,
    saveUninitialized: false,
  };
  const options: SessionOptions = { ...shared, subject: (values): unknown => values["userId"] };
  const [old, current] = [
    await serve(expressSession(shared)),
    await serve(session(sessions, options)),
  ];

  for (const first of [current, old]) {
    const visitor = new Visitor([first]);
    await visitor.open("/set?theme=light");
    await visitor.open("/redirect");
    visitor.instances = [current];

    expect(await visitor.open("/set?theme=dark")).toMatchObject({
      cart: tokenCache,
      theme: "dark",
    });
  }
  expect((await sessions.list("ada")).sessions).toHaveLength(2);
});
