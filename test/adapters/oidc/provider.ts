import { generateKeyPairSync, type KeyObject } from "node:crypto";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";

import Provider, { type ClientMetadata, type Configuration } from "oidc-provider";
import * as openid from "openid-client";

/** The client that every test provider knows. */
export const OIDC_CLIENT = { id: "shop", secret: "a client secret for tests" } as const;

/** An HTTP server on loopback. Its handler can be set after its URL is known. */
interface Listening {
  readonly url: string;
  serve(handler: RequestListener): void;
  close(): Promise<void>;
}

/** Listens on a free port. */
export async function listen(handler?: RequestListener): Promise<Listening> {
  const server = createServer(handler).listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    serve: (next) => server.removeAllListeners("request").on("request", next),
    close: async () => {
      server.close().closeAllConnections();
      await once(server, "close");
    },
  };
}

/** A running `oidc-provider`. Its login page accepts any user name as the `sub`. */
interface TestProvider {
  readonly issuer: string;
  /** The openid-client configuration for `OIDC_CLIENT`. */
  readonly config: openid.Configuration;
  /** The RS256 key that signs its tokens, with the key id `test`. */
  readonly signingKey: KeyObject;
  /** The provider itself, for its events. */
  readonly oidc: Provider;
  close(): Promise<void>;
}

/**
 * Starts a provider. `client` needs `redirect_uris`. For logouts, add `backchannel_logout_uri`, and
 * `backchannel_logout_session_required` if tokens should have a `sid`.
 */
export async function startProvider(
  client: Partial<ClientMetadata>,
  configuration: Configuration = {},
): Promise<TestProvider> {
  const server = await listen();
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2_048 });
  const provider = new Provider(server.url, {
    clients: [
      {
        client_id: OIDC_CLIENT.id,
        client_secret: OIDC_CLIENT.secret,
        grant_types: ["authorization_code", "refresh_token"],
        token_endpoint_auth_method: "client_secret_post",
        ...client,
      },
    ],
    jwks: { keys: [{ ...privateKey.export({ format: "jwk" }), kid: "test" }] },
    cookies: { keys: ["a cookie key for tests"] },
    features: { backchannelLogout: { enabled: true } },
    // By default, the provider sends no request to a loopback address, where the tests' applications are.
    fetch: (url, options) => fetch(url, { ...options, dispatcher: undefined }),
    findAccount: (_context, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
    ttl: {
      AccessToken: 600,
      Grant: 600,
      IdToken: 600,
      Interaction: 600,
      RefreshToken: 600,
      Session: 600,
    },
    ...configuration,
  });
  const handle = provider.callback();
  server.serve((request, response) => {
    handle(request, response).catch(() => response.destroy());
  });
  const config = await discover(server.url);
  const close = server.close.bind(server);
  return { issuer: server.url, config, signingKey: privateKey, oidc: provider, close };
}

/** Returns the openid-client configuration for `OIDC_CLIENT` at a test provider. */
export async function discover(issuer: string): Promise<openid.Configuration> {
  return await openid.discovery(new URL(issuer), OIDC_CLIENT.id, OIDC_CLIENT.secret, undefined, {
    // oxlint-disable-next-line typescript/no-deprecated -- the provider is on loopback
    execute: [openid.allowInsecureRequests],
  });
}

/** The page at the end of a chain of redirects. */
interface Page {
  readonly url: string;
  readonly status: number;
  readonly text: string;
}

/** A minimal browser. Like a real one, it shares cookies between the ports of a host. */
export class Browser {
  readonly cookies = new Map<string, string>();

  /** Requests a URL, with POST if there is a form, and follows redirects. */
  async visit(url: string | URL, form?: Record<string, string>): Promise<Page> {
    const response = await fetch(url, {
      redirect: "manual",
      headers: { cookie: [...this.cookies].map((pair) => pair.join("=")).join("; ") },
      ...(form && { method: "POST", body: new URLSearchParams(form) }),
    });
    for (const line of response.headers.getSetCookie()) {
      const [, name = "", value = ""] = /^([^=]+)=([^;]*)/.exec(line) ?? [];
      if (value === "") this.cookies.delete(name);
      else this.cookies.set(name, value);
    }
    const text = await response.text();
    const location = response.headers.get("location");
    if (location !== null) return await this.visit(new URL(location, url));
    return { url: String(url), status: response.status, text };
  }

  /** Submits a page's first form with its hidden fields and `fields`. */
  async submit({ url, text }: Page, fields: Record<string, string> = {}): Promise<Page> {
    const action = /<form[^>]* action="([^"]+)"/.exec(text)?.[1];
    if (action === undefined) throw new Error(`The page ${url} has no form: ${text}`);
    const hidden = [...text.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g)];
    const form = Object.fromEntries(hidden.map(([, name = "", value = ""]) => [name, value]));
    return await this.visit(new URL(action.replaceAll("&amp;", "&"), url), { ...form, ...fields });
  }

  /** Opens an application's login URL, and passes the provider's login and consent pages. */
  async logIn(url: string, user: string): Promise<Page> {
    let page = await this.visit(url);
    if (page.text.includes('value="login"')) {
      page = await this.submit(page, { login: user, password: "any" });
    }
    return page.text.includes('value="consent"') ? await this.submit(page) : page;
  }

  /** Logs out at the provider, which sends its back-channel logouts before it responds. */
  async logOutAt({ config }: Pick<TestProvider, "config">): Promise<Page> {
    return await this.submit(await this.visit(openid.buildEndSessionUrl(config)), {
      logout: "yes",
    });
  }
}
