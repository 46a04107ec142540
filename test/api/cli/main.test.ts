import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect } from "node:http2";
import { join } from "node:path";

import { SERVER_VERSION } from "#server/base/version.ts";
import { RevocationServiceService } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { openCall } from "../../kit/clients/http2-streams.ts";
import { failure } from "../../kit/clients/session-api.ts";
import { hashOfKey, newServiceKey } from "../../kit/deployment/callers.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import type { Child } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";

const MAIN = "server/src/main.ts";

function start(env: Record<string, string>): Child {
  return deployment.startChild(MAIN, { env });
}

describe("npm start", () => {
  it("warns that sessions are lost at exit, and prints examples to paste", async () => {
    const address = `127.0.0.1:${await freePort()}`;
    const env = { COATCHECK_LISTEN: address };
    const child = deployment.startChild(MAIN, { env, fromSource: true });
    await child.waitForLine(/COATCHECK_REDIS_URL=/);

    expect(child.stdout).toContain("MEMORY STORE: all sessions are lost when this process stops");
    expect(child.stdout).toContain(`${address} coatcheck.v1.SessionService/CreateSession`);
    expect(child.stdout).toContain(`target: "${address}"`);
    expect(child.stdout).not.toMatch(/\u001b\[/);
    const api = deployment.api(address);
    expect((await api.create()).token).not.toBe("");
  });

  it("drains and exits 0 on SIGTERM", async () => {
    const child = start({ COATCHECK_LISTEN: `127.0.0.1:${await freePort()}` });
    await child.waitForLine(/listens on/);

    expect(await child.kill("SIGTERM")).toMatchObject({ code: 0 });
  });

  it("drains under load and exits 0 within 25 s, even if a client reads nothing", async () => {
    const port = await freePort();
    const child = start({ COATCHECK_LISTEN: `127.0.0.1:${port}` });
    await child.waitForLine(/listens on/);
    const api = deployment.api(`127.0.0.1:${port}`);
    const { token } = await api.create();
    // This client grants no HTTP/2 flow-control window, so the server can send it nothing but
    // headers.
    const stuck = connect(`http://127.0.0.1:${port}`, { settings: { initialWindowSize: 0 } });
    stuck.on("error", () => undefined);
    const watch = openCall(stuck, RevocationServiceService.watchRevocations.path);
    watch.end(Buffer.alloc(5));
    await once(watch, "response");
    const stopped = new AbortController();
    const codes = new Set<string>();
    const load = (async () => {
      while (!stopped.signal.aborted) {
        const error = await failure(api.validate(token)).catch(() => undefined);
        if (error !== undefined) codes.add(error.code);
      }
    })();

    expect(await child.kill("SIGTERM")).toMatchObject({ code: 0 });
    stopped.abort();
    await load;

    // An interrupted call must fail with UNAVAILABLE, so that the client retries on another
    // instance.
    expect([...codes].filter((code) => code !== "UNAVAILABLE")).toEqual([]);
    stuck.destroy();
  });

  it("exits with code 2 and names the variable if its value is invalid", async () => {
    const child = start({ COATCHECK_MAX_STALENESS: "fast" });

    expect(await child.exited).toMatchObject({ code: 2 });
    expect(child.stderr).toContain('Cannot set COATCHECK_MAX_STALENESS to "fast"');
  });

  it("exits with code 1 and names the address if it is in use", async () => {
    const address = `127.0.0.1:${await freePort()}`;
    await start({ COATCHECK_LISTEN: address }).waitForLine(/listens on/);

    const second = start({ COATCHECK_LISTEN: address });

    expect(await second.exited).toMatchObject({ code: 1 });
    expect(second.stderr).toContain(`Cannot listen on ${address}`);
  });
});

describe("a configured authority", () => {
  const IN_MEMORY = "sessions are stored in memory and are lost when this process stops";
  const NO_CALLERS = "no callers are configured, so every program on this machine has full access";
  const suite = suiteDeployment();
  const ca = suite.certificateAuthority();
  const folder = suite.folder();

  function withFile(text: string): Record<string, string> {
    const path = join(folder, "coatcheck.yaml");
    writeFileSync(path, text);
    return { COATCHECK_CONFIG: path };
  }

  function withCallers(): Record<string, string> {
    const hashes = `service_key_hashes: ["${hashOfKey(newServiceKey())}"]`;
    return withFile(`callers: [{ name: orders, roles: [validator], tenants: "*", ${hashes} }]`);
  }

  function withTls(): Record<string, string> {
    const { certPath, keyPath } = ca.issue({ names: "IP:127.0.0.1" });
    return { COATCHECK_TLS_CERT: certPath, COATCHECK_TLS_KEY: keyPath };
  }

  /** The authority also starts while Redis is unreachable. */
  async function withRedis(): Promise<Record<string, string>> {
    return { COATCHECK_REDIS_URL: `redis://127.0.0.1:${await freePort()}` };
  }

  it.each([
    ["Redis", withRedis, "Redis (key prefix cc:)", [NO_CALLERS]],
    ["a configuration file", () => withFile("{}"), "memory", [IN_MEMORY, NO_CALLERS]],
    ["TLS", withTls, "memory", [IN_MEMORY, NO_CALLERS]],
    ["callers", withCallers, "memory", [IN_MEMORY]],
  ])("with %s prints one line and logs its warnings as JSON", async (...row) => {
    const [, configure, store, warnings] = row;
    const bound = store === "memory" ? "of 3 s" : "that is unknown until Redis is available";
    const address = `127.0.0.1:${await freePort()}`;
    const child = start({ COATCHECK_LISTEN: address, ...(await configure()) });
    await child.waitForLine(/listens on/);

    expect(await child.kill("SIGTERM")).toMatchObject({ code: 0 });

    expect(child.stdout).toBe(
      `Coatcheck ${SERVER_VERSION} listens on ${address}, ` +
        `with sessions in ${store} and a staleness bound ${bound}\n`,
    );
    const logged = child.stderr
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line) as { level: string; msg: string })
      .filter(({ level }) => level === "warn");
    expect(
      [IN_MEMORY, NO_CALLERS].filter((text) => logged.some(({ msg }) => msg.startsWith(text))),
    ).toEqual(warnings);
  });
});
