import { copyFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ISSUER, outcomeOf, startEdgeDeployment } from "./deployment.ts";

describe("the edge's configuration file", () => {
  it.for<[object, string]>([
    [{ rules: { a: { minaal: 2 } } }, "unknown key rules.a.minaal"],
    [{ rules: { a: { min_aal: null } } }, "rules.a.min_aal is null"],
    [{ rules: { a: { session: "optional", min_aal: 2 } } }, "a rule without min_aal, max_auth_age"],
    [{ assertions: undefined }, "rules.orders.audience requires a top-level assertions section"],
    [
      { assertions: { issuer: ISSUER, key_files: ["edge.yaml"] } },
      "key_files[0]: the file must contain an Ed25519 private key",
    ],
    [
      { assertions: { issuer: ISSUER, key_files: ["a.pem", "a.pem"] } },
      "lists the same key more than once",
    ],
    [{ express_session: { secret_files: ["empty"] } }, "secret_files[0]: the file is empty"],
    [{ cookie: { name: "session" } }, "begins with __Host-"],
    [{ cookie: { name: "__Host-id", domain: "shop.example" } }, "begins with __Secure-"],
    [{ cookie: { secure: false, partitioned: true } }, "Invalid cookie.secure"],
    [{ csrf: { trusted_origins: ["shop.example/"] } }, "expected origins without a path"],
    [{ proxy: { method_header: ["X-A", "X-B"] } }, "proxy.method_header"],
    [{ proxy: { method_header: "X-A, X-B" } }, "one header name"],
    [{ proxy: { default_rule: "constructor" } }, "there is no rule of that name"],
    [{ cors: true }, "cors requires at least one origin in csrf.trusted_origins"],
    [{ login: { url: "//evil.example" } }, "a path such as /login"],
    [{ login: { url: "javascript:alert(1)" } }, "a path such as /login"],
    [{ login: { url: "/login\r\nx: y" } }, "a path such as /login"],
    [{ login: { url: "/login", return_parameter: "a&b" } }, "login.return_parameter"],
  ])("is rejected with a message that names the mistake: %j", async ([keys, message]) => {
    await expect(startEdgeDeployment(keys)).rejects.toThrow(message);
  });

  it("picks up a signing key file that is replaced in place or created later", async () => {
    const { url, folder, edge, configure } = await startEdgeDeployment();
    async function publishedKeys(): Promise<string> {
      return await (await fetch(`${url}/.well-known/jwks.json`)).text();
    }
    const first = await publishedKeys();

    configure({ assertions: { issuer: ISSUER, key_files: ["late.pem"] } });
    copyFileSync(join(folder, "b.pem"), join(folder, "late.pem"));
    edge.reload();
    expect(await publishedKeys()).not.toBe(first);

    // The key is replaced twice, because the first reload could still be caused by the earlier
    // change to the configuration file.
    for (const name of ["a.pem", "b.pem"]) {
      const before = await publishedKeys();
      copyFileSync(join(folder, name), join(folder, "late.pem"));
      await eventually(async () => (await publishedKeys()) !== before);
    }
  });

  it("is reloaded when it changes, but a change that needs a restart is logged and not applied", async () => {
    const { auth, logIn, configure, loggedCauses } = await startEdgeDeployment();
    const token = await logIn();

    configure({ rules: { user: { min_aal: 2 } } });
    configure({ tenant: "globex" });

    expect(await outcomeOf(auth("user", token))).toBe("403 insufficient-aal");
    expect(loggedCauses).toEqual([
      ...["it was removed", "it was removed"],
      expect.stringContaining("restart the edge to apply this change"),
    ]);
  });
});

describe("an edge", () => {
  it("refuses to listen on a non-loopback address without --dangerous-plaintext (S-62)", async () => {
    const listen = { metrics: { host: "0.0.0.0", port: 0 } };

    await expect(startEdgeDeployment({}, { listen })).rejects.toThrow("--dangerous-plaintext");
  });

  it("checks a configuration file with --check, even if the authority is unreachable and the port is in use", async () => {
    const { edge } = await startEdgeDeployment();
    const check = [
      "--target",
      "127.0.0.1:1",
      "edge",
      "--check",
      "--http",
      edge.addresses.http ?? "",
    ];

    expect(await runCli([...check, "server/edge/edge.yaml"])).toMatchObject({
      code: 0,
      stderr: "",
    });
    expect(await runCli([...check, "server/edge/envoy.yaml"])).toMatchObject({ code: 2 });
  });

  it("starts with the shipped configuration and no authority, survives SIGHUP and exits with 0 on SIGTERM", async () => {
    const args = [
      "edge",
      "server/edge/edge.yaml",
      "--target",
      "127.0.0.1:1",
      "--http",
      "0",
      "--grpc",
      "0",
    ];
    const child = deployment.startCli(args);
    const [, address = ""] = await child.waitForLine(/listens: http (\S+), grpc/);

    process.kill(child.pid, "SIGHUP");

    expect(await outcomeOf(fetch(`http://${address}/v1/me/user`))).toBe("401 no-token");
    await child.kill("SIGTERM");
    expect((await child.exited).code).toBe(0);
  });
});
