import { promisify } from "node:util";

import { Client, credentials, status } from "@grpc/grpc-js";
import { loadSync, type MethodDefinition } from "@grpc/proto-loader";
import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { ROOT } from "../../kit/process/child.ts";
import { BOUND_MS, startEdgeDeployment } from "./deployment.ts";

interface CheckResponse {
  readonly status: { readonly code: number };
  readonly okResponse?: {
    readonly headers: object[];
    readonly headersToRemove: string[];
    readonly responseHeadersToAdd: object[];
  };
  readonly deniedResponse?: { readonly headers: object[] };
}

const contract = loadSync("envoy/service/auth/v3/external_auth.proto", {
  includeDirs: [`${ROOT}server/edge/proto`],
  defaults: true,
});
const { Check } = contract["envoy.service.auth.v3.Authorization"] as {
  Check: MethodDefinition<object, CheckResponse>;
};

async function start(overrides: object = {}) {
  const anyPort = { host: "127.0.0.1", port: 0 };
  const { edge, logIn, tcpProxy, clock } = await startEdgeDeployment(overrides, {
    listen: { grpc: anyPort, metrics: anyPort },
  });
  const client = deployment.use(
    new Client(edge.addresses.grpc ?? "", credentials.createInsecure()),
  );
  const check = promisify(
    (
      contextExtensions: object,
      headers: object,
      done: (error: unknown, checked?: CheckResponse) => void,
    ) => {
      const attributes = { contextExtensions, request: { http: { method: "POST", headers } } };
      client.makeUnaryRequest(
        Check.path,
        Check.requestSerialize,
        Check.responseDeserialize,
        { attributes },
        done,
      );
    },
  );
  return { check, tcpProxy, clock, cookie: `__Host-session=${await logIn()}` };
}

describe("ext_authz", () => {
  it("overwrites or removes the client's identity headers, in any spelling (S-62)", async () => {
    const { check, cookie } = await start();
    const forged = { "x-session-subject": "root", x_session_id: "1", "x-session-role": "admin" };

    const user = (await check({ rule: "public" }, { ...forged, cookie }))?.okResponse;
    const anonymous = (await check({ rule: "public" }, forged))?.okResponse;

    expect(user?.headers).toContainEqual({
      header: { key: "x-session-subject", value: "ada" },
      appendAction: 2,
    });
    expect(user?.headersToRemove).not.toContain("x-session-subject");
    expect(anonymous?.headers).toEqual([]);
    expect(anonymous?.headersToRemove).toEqual(expect.arrayContaining(Object.keys(forged)));
  });

  it("sets x-session-stale by itself, whatever the client sent (S-62)", async () => {
    const rules = { pages: { max_stale_on_error: "2m" } };
    const { check, cookie, tcpProxy, clock } = await start({ rules });
    const headers = { cookie, "x-session-stale": "false" };

    const fresh = (await check({ rule: "pages" }, headers))?.okResponse;
    await tcpProxy.close();
    clock.shiftMs += 2 * BOUND_MS;
    const stale = (await check({ rule: "pages" }, headers))?.okResponse;

    expect(fresh?.headersToRemove).toContain("x-session-stale");
    expect(stale?.headers).toContainEqual({
      header: { key: "x-session-stale", value: "true" },
      appendAction: 2,
    });
  });

  // Envoy joins repeated headers, and replaces a byte that is not UTF-8, such as a Latin-1 no-break
  // space, which the SDK trims.
  it.for(["Bearer ", "Basic YTpi,bearer  ", "Bearer !", "Bearer \ufffd"])(
    "strips or refuses a delegation token after %j",
    async (prefix) => {
      const rules = { strips: { strip_token: true, refuse_delegation: false }, refuses: {} };
      const { check, cookie } = await start({ rules });
      const headers = { cookie, authorization: `${prefix}ccd1_x` };

      const stripped = await check({ rule: "strips" }, headers);
      const refused = await check({ rule: "refuses" }, headers);

      expect(stripped?.okResponse?.headersToRemove).toContain("authorization");
      expect(refused?.status.code).toBe(status.PERMISSION_DENIED);
    },
  );

  it("overrides a service's CDN caching headers if it sets a cookie", async () => {
    const { check } = await start();
    const { logIn } = await startEdgeDeployment();

    const checked = await check({ rule: "public" }, { cookie: `__Host-session=${await logIn()}` });

    expect(checked?.okResponse?.responseHeadersToAdd).toEqual(
      expect.arrayContaining(
        ["cache-control", "cdn-cache-control", "surrogate-control"].map((key) => ({
          header: { key, value: "no-store" },
          appendAction: 2,
        })),
      ),
    );
  });

  it("names a rejected bearer token in its challenge", async () => {
    const { check } = await start();

    const checked = await check({ rule: "user" }, { authorization: "Bearer cc1_x" });

    expect(checked?.deniedResponse?.headers).toContainEqual({
      header: { key: "www-authenticate", value: 'Bearer error="invalid_token"' },
      appendAction: 2,
    });
  });

  it("refuses with the gRPC status that Envoy acts on, even if no rule is named", async () => {
    const { check, cookie } = await start();
    const rows = [
      [{ rule: "user" }, {}, status.UNAUTHENTICATED, 401],
      [{ rule: "user" }, { cookie, origin: "https://evil.example" }, status.PERMISSION_DENIED, 403],
      [{}, { cookie }, status.UNAVAILABLE, 503],
    ] as const;

    for (const [context, headers, code, http] of rows) {
      expect(await check(context, headers)).toMatchObject({
        status: { code },
        deniedResponse: { status: { code: http } },
      });
    }
  });
});
