import type { Authority } from "#server/authority/create-authority.ts";
import type { SessionClient } from "@coatcheck/client";

import { callersSection, newServiceKey, type TestCaller } from "../../kit/deployment/callers.ts";
import type { InstanceOptions } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import type { Child } from "../../kit/process/child.ts";

/** The service keys of the console's caller and of the services. */
export const KEYS = { support: newServiceKey(), shop: newServiceKey() };

/** The name in the client certificate of the console's caller. */
export const SUPPORT_URI = "spiffe://example.org/support";

type Permissions = Pick<TestCaller, "roles" | "tenants">;

/** An authority with the callers `support` and `shop`. */
interface ConsoleAuthority {
  readonly authority: Authority;
  /** Starts an SDK as the caller `shop`. */
  service(clientName: string, overrides?: object): SessionClient;
  /** Replaces the permissions of `support`. */
  grant(permissions: Permissions): void;
}

/** Starts an authority for the current test. `support` begins as an admin of all tenants. */
export async function startConsoleAuthority(
  options: InstanceOptions = {},
): Promise<ConsoleAuthority> {
  const authority = await deployment.startAuthority({
    ...options,
    configuration: configuration({ roles: ["admin"], tenants: "*" }),
  });
  return {
    authority,
    service: (clientName, overrides) =>
      deployment.sdk(authority, {
        serviceKey: KEYS.shop,
        clientName,
        ...overrides,
      }),
    grant: (permissions) => {
      authority.reconfigure(configuration(permissions));
    },
  };
}

function configuration(permissions: Permissions): object {
  return {
    ...callersSection([
      { name: "support", ...permissions, key: KEYS.support, uris: [SUPPORT_URI] },
      { name: "shop", roles: ["issuer", "validator", "revoker"], tenants: "*", key: KEYS.shop },
    ]),
    policies: {
      default: { max_sessions_per_subject: 0, max_private_attribute_bytes: 1024 },
      single: { max_sessions_per_subject: 1 },
    },
  };
}

export interface RunningConsole {
  readonly child: Child;
  readonly link: string;
  readonly port: number;
  readonly secret: string;
}

/** Runs `coatcheck console` for the current test, by default with the key of `support`. */
export async function startConsole(
  args: readonly string[],
  env: Record<string, string> = { COATCHECK_SERVICE_KEY: KEYS.support },
): Promise<RunningConsole> {
  const child = deployment.startCli(["console", ...args], env);
  const [link, port, secret = ""] = await child.waitForLine(
    /http:\/\/127\.0\.0\.1:(\d+)\/#secret=(\w+)/,
  );
  return { child, link, port: Number(port), secret };
}
