import type { Authority, AuthorityOptions } from "#server/authority/create-authority.js";
import { createSessionClient, type SessionClient } from "@coatcheck/client";
import { onTestFinished } from "vitest";

import { createAuthority } from "../../kit/deployment/authority.js";
import {
  callersSection,
  ConfigurationOnDisk,
  newServiceKey,
  type TestCaller,
} from "../../kit/deployment/callers.js";
import { type Child, startChild } from "../../kit/process/child.js";

/** The service keys of the console's caller and of the services. */
export const KEYS = { support: newServiceKey(), shop: newServiceKey() };

/** The name in the client certificate of the console's caller. */
export const SUPPORT_URI = "spiffe://example.org/support";

type Rights = Pick<TestCaller, "roles" | "tenants">;

/** An authority with the callers `support` and `shop`. */
interface Deployment {
  readonly authority: Authority;
  /** Starts an SDK as the caller `shop`. */
  service(clientName: string, more?: object): SessionClient;
  /** Replaces the rights of `support`. */
  grant(rights: Rights): void;
}

/** Starts an authority for the current test. `support` begins as an admin of all tenants. */
export async function startDeployment(options: AuthorityOptions = {}): Promise<Deployment> {
  const file = new ConfigurationOnDisk(configuration({ roles: ["admin"], tenants: "*" }));
  const authority = await createAuthority({ ...options, configurationPath: file.path });
  onTestFinished(async () => {
    await authority.close();
    file.remove();
  });
  return {
    authority,
    service: (clientName, more) => {
      const client = createSessionClient({
        target: authority.address,
        credentials: "plaintext",
        serviceKey: KEYS.shop,
        tenantId: "acme",
        clientName,
        deadlineMs: 30_000,
        ...more,
      });
      onTestFinished(() => client.close());
      return client;
    },
    grant: (rights) => {
      file.write(configuration(rights));
      authority.reload();
    },
  };
}

function configuration(rights: Rights): object {
  return {
    ...callersSection([
      { name: "support", ...rights, key: KEYS.support, uris: [SUPPORT_URI] },
      { name: "shop", roles: ["issuer", "validator", "revoker"], tenants: "*", key: KEYS.shop },
    ]),
    policies: {
      default: { max_sessions_per_subject: 0, max_private_attribute_bytes: 1024 },
      single: { max_sessions_per_subject: 1 },
    },
  };
}

/** A running `coatcheck console`. */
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
  const child = startChild("server/src/cli/coatcheck.ts", { args: ["console", ...args], env });
  onTestFinished(async () => {
    await child.kill();
  });
  const [link, port, secret = ""] = await child.waitForLine(
    /http:\/\/127\.0\.0\.1:(\d+)\/#secret=(\w+)/,
  );
  return { child, link, port: Number(port), secret };
}
