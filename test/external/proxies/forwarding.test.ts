// What each sample proxy forwards: the client's address, its credentials and event streams.

import { once } from "node:events";
import { get, type IncomingMessage, type ServerResponse } from "node:http";
import { connect } from "node:net";
import { networkInterfaces } from "node:os";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

import { describe, expect, it } from "vitest";

import { SUPPORTED } from "../../compat/support/releases.ts";
import { PROXIES } from "../../kit/reverse-proxies/start-proxy.ts";
import { ALL_PROXIES, send, type HttpRequest } from "./backend.ts";
import { deploy, type Deployment, releasedSample, RULES } from "./deployment.ts";

const HAS_IPV6 = Object.values(networkInterfaces())
  .flat()
  .some((one) => one?.address === "::1");

/** Every header in which a client could claim an address. */
function addressHeaders(address: string): Record<string, string> {
  const names = [
    "x-forwarded-for",
    "x-real-ip",
    "x-envoy-external-address",
    "x-coatcheck-client-address",
  ];
  return Object.fromEntries(names.map((name) => [name, address]));
}

/** Returns the verdicts of a checked route and of /session/me for a session bound to an address. */
async function verdictsFor({ port, logIn }: Deployment, ipAddress: string, sent: HttpRequest) {
  const token = await logIn({ subject: "ada", policy: "bound", device: { ipAddress } });
  const answers = [
    await send(port, "/", { token, ...sent }),
    await send(port, "/session/me", { token, ...sent }),
  ];
  return [...new Set(answers.map(({ verdict }) => verdict))].join();
}

/** Follows the sample's comment about load balancers. */
function behindLoopback(sample: string): string {
  return sample
    .replace(/# (?=set_real_ip_from |trusted_proxies static|xff_num_trusted_hops)/, "")
    .replace("192.0.2.0/24", "127.0.0.1/32");
}

function withIpv6(sample: string): string {
  return sample
    .replace("listen 127.0.0.1:8080;", "$& listen [::1]:8080;")
    .replace("bind 127.0.0.1", "$& [::1]")
    .replace(
      "    filter_chains:",
      '    additional_addresses: [{ address: { socket_address: { address: "::1", port_value: 8080 } } }]\n$&',
    );
}

describe("the client's address", () => {
  it.for(PROXIES)("is the one that the load balancer reports to %s", async (name) => {
    const deployment = await deploy(name, { edit: behindLoopback });

    for (const [user, thief] of [
      ["192.0.2.1", "198.51.100.1"],
      ["2001:db8::1", "2001:db8:1::1"],
    ] as const) {
      // A load balancer appends its peer to the client's own X-Forwarded-For.
      const own = { ...addressHeaders(thief), "x-forwarded-for": `${thief}, ${user}` };
      const stolen = { ...addressHeaders(user), "x-forwarded-for": `${user}, ${thief}` };
      expect(await verdictsFor(deployment, user, { headers: own })).toBe("200");
      expect(await verdictsFor(deployment, user, { headers: stolen })).toBe("401 binding-mismatch");
    }
    const headers = { origin: "https://evil.example", "x-forwarded-host": "evil.example" };
    const post = { method: "POST", token: await deployment.logIn(), headers };
    expect((await send(deployment.port, "/", post)).verdict).toBe("403 cross-origin");
  });

  it.for(PROXIES)("is the peer of %s without a load balancer", async (name) => {
    const deployment = await deploy(name, { edit: HAS_IPV6 ? withIpv6 : String });

    for (const host of HAS_IPV6 ? ["127.0.0.1", "::1"] : ["127.0.0.1"]) {
      const sent = { host, headers: addressHeaders("192.0.2.1") };
      expect(await verdictsFor(deployment, host, sent)).toBe("200");
      expect(await verdictsFor(deployment, "192.0.2.1", sent)).toBe("401 binding-mismatch");
    }
  });

  it.for(ALL_PROXIES)("can come from a header of the load balancer, through %s", async (name) => {
    const deployment = await deploy(name, {
      keys: { proxy: { address_header: "True-Client-IP" } },
    });
    const headers = addressHeaders("192.0.2.1");

    expect(await verdictsFor(deployment, "192.0.2.1", { headers })).toBe("503 unavailable");
    const sent = { headers: { ...headers, "true-client-ip": "2001:db8::1" } };
    expect(await verdictsFor(deployment, "2001:db8::1", sent)).toBe("200");
    expect(await verdictsFor(deployment, "192.0.2.1", sent)).toBe("401 binding-mismatch");
  });
});

/** Sends header lines as they are, and returns the credentials that the service received. */
async function received(port: number, path: string, lines: readonly string[]): Promise<unknown[]> {
  const socket = connect(port, "127.0.0.1");
  socket.write(
    [`GET ${path} HTTP/1.1`, "Host: a", "Connection: close", ...lines, "\r\n"].join("\r\n"),
  );
  const response = await text(socket);
  expect(response).toMatch(/^HTTP\/1.1 200/);
  expect(response.split("\r\n\r\n")[0]).not.toMatch(/^(?:cookie|authorization|x-coatcheck)/im);
  const { cookie, authorization } = JSON.parse(/\{.*\}/.exec(response)?.[0] ?? "") as Record<
    string,
    string
  >;
  return [cookie === undefined ? cookie : Buffer.from(cookie, "latin1").toString(), authorization];
}

describe.each(ALL_PROXIES)("strip_token through %s", (name) => {
  it("removes every token, and keeps all other credentials", async () => {
    const { port, logIn, configure } = await deploy(name, {});
    const token = await logIn();
    const [session, bearer] = [`__Host-session=${token}`, `Bearer ${token}`];
    const others = '__Host-session-csrf=1; b={env.HOME}$host; c="ä, d=e"; flag';
    const both = [`Cookie: ${others}; ${session}`, `Authorization: ${bearer}`];
    expect(await received(port, "/", both)).toEqual([`${others}; ${session}`, bearer]);

    configure({ rules: RULES, strip_token: true, express_session: { secret_files: ["a.pem"] } });

    const tokens = `${session}; __Secure-session-recovery=1;connect.sid=2; __Host-session =3`;
    for (const [lines, ...expected] of [
      [both, others, undefined],
      [[`Cookie: ${tokens}`], undefined, undefined],
      [["Cookie: a=1", `Cookie: ${tokens}`, "Cookie: a=2"], "a=1; a=2", undefined],
      [[`Cookie: ${session}`, "Authorization: Basic YTpi"], undefined, "Basic YTpi"],
      [[`Cookie: ${session}`, "Authorization: Bearer other"], undefined, "Bearer other"],
    ] as const) {
      expect(await received(port, "/", lines)).toEqual(expected);
    }
    expect(await received(port, "/public/", [])).toEqual([undefined, undefined]);
    expect(await received(port, "/login", [`Cookie: ${session}`])).toEqual([session, undefined]);
    expect((await send(port, "/session/logout", { method: "POST", token })).verdict).toBe("204");
    expect((await send(port, "/", { token })).verdict).toBe("401 revoked");
  });
});

describe.each(SUPPORTED)("the files of release $name", (release) => {
  it.each(ALL_PROXIES)(
    "for %s keep working with all options on, and let no client claim an address",
    async (name) => {
      const deployment = await deploy(name, {
        keys: {
          ...{ cors: true, csrf: { trusted_origins: ["https://app.example"] } },
          ...{ login: { url: "/login" }, strip_token: true },
        },
        edit: () => releasedSample(name, release.commit),
      });
      const { port, logIn } = deployment;
      const [token, sent] = [await logIn(), { headers: addressHeaders("192.0.2.1") }];
      const navigation = await send(port, "/", { headers: { "sec-fetch-mode": "navigate" } });
      const [cookie] = await received(port, "/", [`Cookie: a=1; __Host-session=${token}`]);

      const redirect = name === "Envoy" ? "302 no-token" : "302";
      expect(navigation.verdict).toBe(redirect);
      expect(cookie).toBe("a=1");
      expect(await verdictsFor(deployment, "127.0.0.1", sent)).toBe("200");
      expect(await verdictsFor(deployment, "192.0.2.1", sent)).toBe("401 binding-mismatch");
    },
  );
});

it("every proxy delivers server-sent events at once, and for longer than 15 s", async () => {
  const streams: ServerResponse[] = [];
  const readers: AsyncIterator<string>[] = [];
  for (const name of ALL_PROXIES) {
    const { port, logIn } = await deploy(name, {
      service({ url }, response) {
        // An HTTP/1.0 server ends a response by closing the connection.
        response.useChunkedEncodingByDefault = url === "/chunked";
        streams.push(response.writeHead(200, { "content-type": "text/event-stream" }));
        response.write("data: 1\n\n");
      },
    });
    const headers = { cookie: `__Host-session=${await logIn()}` };
    for (const path of ["/chunked", "/unframed"]) {
      const request = get({ host: "127.0.0.1", port, path, headers, agent: false });
      const [response] = (await once(request, "response")) as [IncomingMessage];
      readers.push(response.setEncoding("utf8")[Symbol.asyncIterator]());
    }
  }
  async function nextEvents(): Promise<unknown[]> {
    return await Promise.all(readers.map(async (reader) => (await reader.next()).value as unknown));
  }

  expect(await nextEvents()).toEqual(readers.map(() => "data: 1\n\n"));
  // Envoy's default route timeout is 15 s.
  await sleep(16_000);
  for (const stream of streams) stream.write("data: 2\n\n");
  expect(await nextEvents()).toEqual(readers.map(() => "data: 2\n\n"));
  for (const reader of readers) await reader.return?.();
});
