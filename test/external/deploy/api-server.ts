import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";

import { type Child, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { TestCa } from "../../kit/tls/certificates.ts";
import { etcd, kubeApiserver } from "./programs.ts";

/** A real kube-apiserver and its etcd on loopback, without controllers or nodes. */
export class ApiServer {
  readonly #ca = new TestCa();
  readonly #token = randomUUID();
  readonly #children: Child[] = [];
  #url = "";
  readonly kubeconfig = join(this.#ca.folder, "kubeconfig");

  async start(): Promise<void> {
    const { folder } = this.#ca;
    const store = `http://127.0.0.1:${await freePort()}`;
    const peer = `http://127.0.0.1:${await freePort()}`;
    const port = await freePort();
    const { certPath, keyPath } = this.#ca.issue({ names: "IP:127.0.0.1" });
    this.#url = `https://127.0.0.1:${port}`;
    writeFileSync(`${folder}/tokens`, `${this.#token},admin,1,system:masters\n`);
    this.#writeKubeconfig();
    this.#children.push(
      startProcess(etcd(), [
        ...[`--data-dir=${folder}/etcd`, `--initial-cluster=default=${peer}`],
        ...[`--listen-client-urls=${store}`, `--advertise-client-urls=${store}`],
        ...[`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`],
      ]),
    );
    const server = startProcess(kubeApiserver(), [
      ...[`--etcd-servers=${store}`, "--service-cluster-ip-range=10.0.0.0/24"],
      ...["--bind-address=127.0.0.1", `--secure-port=${port}`, "--advertise-address=127.0.0.1"],
      ...[`--tls-cert-file=${certPath}`, `--tls-private-key-file=${keyPath}`],
      ...[`--token-auth-file=${folder}/tokens`, `--service-account-issuer=${this.#url}`],
      `--service-account-key-file=${certPath}`,
      `--service-account-signing-key-file=${keyPath}`,
      "--endpoint-reconciler-type=none",
      // Otherwise the server itself refuses privileged pods, before Pod Security sees them.
      "--allow-privileged",
    ]);
    this.#children.push(server);
    await eventually(async () => server.hasEnded || (await this.call("/readyz")).status === 200, {
      intervalMs: 200,
    });
    if (server.hasEnded) throw new Error(server.stderr);
  }

  /** Sends a request. By default it is a GET, or a POST if there is a body. */
  async call(
    path: string,
    body?: object,
    method = body === undefined ? "GET" : "POST",
  ): Promise<{ status: number | undefined; body: string }> {
    const call = request(this.#url + path, {
      method,
      ca: this.#ca.cert,
      headers: { authorization: `Bearer ${this.#token}`, "content-type": "application/json" },
    }).end(body && JSON.stringify(body));
    const [response] = (await once(call, "response")) as [IncomingMessage];
    return { status: response.statusCode, body: await text(response) };
  }

  async stop(): Promise<void> {
    await Promise.all(this.#children.map((child) => child.kill()));
    this.#ca.remove();
  }

  #writeKubeconfig(): void {
    const cluster = { server: this.#url, "certificate-authority": this.#ca.path };
    const config = {
      clusters: [{ name: "test", cluster }],
      users: [{ name: "test", user: { token: this.#token } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
      "current-context": "test",
    };
    writeFileSync(this.kubeconfig, JSON.stringify(config), { mode: 0o600 });
  }
}
