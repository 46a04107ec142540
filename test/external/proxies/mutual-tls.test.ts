import { copyFileSync } from "node:fs";

import { expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { docsCodeBlock } from "../../kit/docs/code-blocks.ts";
import { PROXIES } from "../../kit/reverse-proxies/start-proxy.ts";
import { send } from "./backend.ts";
import { deploy, type Deployment } from "./deployment.ts";

type Name = (typeof PROXIES)[number];

/** Adds the manual's settings to a sample file, at the place that the manual names. */
function withTls(name: Name, sample: string): string {
  const page = "edge-proxy.md";
  switch (name) {
    case "nginx":
      return sample.replace("proxy_pass http://edge/;", docsCodeBlock(page, "proxy_ssl_verify"));
    case "Caddy":
      return sample.replace("transport http {\n", `$&${docsCodeBlock(page, "tls_client_auth")}`);
    case "Envoy": {
      const settings = docsCodeBlock(page, "transport_socket").replaceAll(/^(?=.)/gm, "    ");
      return sample.replaceAll(/^ {2}- name: edge_(?:http|grpc)\n/gm, `$&${settings}`);
    }
  }
}

async function deployWithTls(name: Name, edgeName: string): Promise<Deployment> {
  const [edgeCa, proxyCa] = [
    deployment.certificateAuthority("edge"),
    deployment.certificateAuthority("proxy"),
  ];
  const { certPath, keyPath } = proxyCa.issue({ names: "DNS:proxy" });
  copyFileSync(certPath, `${proxyCa.folder}/proxy.pem`);
  copyFileSync(keyPath, `${proxyCa.folder}/proxy.key`);
  copyFileSync(edgeCa.path, `${proxyCa.folder}/edge-ca.pem`);
  return await deploy(name, {
    tls: { ...edgeCa.issue({ names: `DNS:${edgeName}` }), clientCaPath: proxyCa.path },
    edit: (sample) => withTls(name, sample).replaceAll("/etc/proxy", proxyCa.folder),
  });
}

it.each(PROXIES)("%s checks and ends a session over mutual TLS", async (name) => {
  const { port, logIn } = await deployWithTls(name, "edge.internal");
  const token = await logIn({ subject: "ada" });
  const headers = { "sec-fetch-site": "same-origin" };

  const before = await send(port, "/orders", { token });
  const logout = await send(port, "/session/logout", { token, method: "POST", headers });
  const after = await send(port, "/orders", { token });

  expect(before.json["x-session-subject"]).toBe("ada");
  expect([logout.verdict, after.verdict]).toEqual(["204", "401 revoked"]);
});

it.each(PROXIES)("%s refuses an edge whose certificate has another name", async (name) => {
  const { port, logIn } = await deployWithTls(name, "other.internal");

  expect((await send(port, "/orders", { token: await logIn() })).verdict).toMatch(/^503/);
});
