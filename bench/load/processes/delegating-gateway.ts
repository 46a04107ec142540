// A gateway without a server, so that its heap holds little besides one SDK client.

import assert from "node:assert/strict";

import type { SessionClientOptions } from "@coatcheck/client";
import { coatcheck, delegationHeaders } from "@coatcheck/client/fetch";

import { runConcurrently } from "../../runner/concurrency.ts";
import { openCaller } from "../sdk.ts";
import type { Variables } from "../setup.ts";
import { serveCalls } from "./serve-calls.ts";

const [variables, options] = JSON.parse(process.argv[2] ?? "") as [
  Variables,
  Partial<SessionClientOptions>,
];
const client = await openCaller(variables, options);
const handle = coatcheck(client).wrap(async (_request, session) =>
  Response.json(await delegationHeaders(session, { audience: ["orders", "load-test"] })),
);

const calls = {
  entries: (): number => client.status().entries,
  /** Handles one request for each token, and returns how many got a signed session. */
  async pass(tokens: readonly string[]): Promise<number> {
    let signed = 0;
    await runConcurrently({ count: tokens.length, width: 64 }, async (index) => {
      const headers = { cookie: `__Host-session=${tokens[index] ?? ""}` };
      const response = await handle(new Request("https://gateway.test/", { headers }));
      const body = await response.text();
      assert(response.ok, body);
      if (body.includes("coatcheck-signed-session")) signed += 1;
    });
    return signed;
  },
};
export type DelegatingGateway = typeof calls;
serveCalls(calls);
