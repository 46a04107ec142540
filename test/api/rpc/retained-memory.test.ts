// A small Buffer is a slice of a 64 KiB slab of Node's pool, and keeps the whole slab alive.

import { millisToTimestamp } from "#server/session/codec/convert.ts";
import { RotationTrigger } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { invoke, type SessionApi } from "../../kit/clients/session-api.ts";
import { keysSection } from "../../kit/deployment/encryption-keys.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { bufferBytes, useUpSlab } from "../../kit/process/heap-bytes.ts";
import { eventually } from "../../kit/time/eventually.ts";

const SESSIONS = 100;
const BYTES_MAX = 4_096;
const POLICIES = { default: { history_versions: 1, max_private_attribute_bytes: 100 } };

type Call = (api: SessionApi, subject: string) => Promise<unknown>;

/** Returns the attributes of a session of 1 KB. */
function attributes(letter: string): Map<string, string> {
  return new Map([["profile", letter.repeat(900)]]);
}

function secrets(letter: string): Map<string, string> {
  return new Map([["refresh_token", letter.repeat(50)]]);
}

async function create(api: SessionApi, subject: string) {
  const request = { subject, attributes: attributes("a"), privateAttributes: secrets("a") };
  const { token, session } = await api.create(request);
  useUpSlab();
  return { token, sessionId: session?.sessionId ?? "" };
}

async function update(api: SessionApi, subject: string): Promise<void> {
  const { sessionId } = await create(api, subject);
  const change = { set: attributes("b"), setPrivate: secrets("b"), invalidateCaches: true };
  await api.update({ sessionId, requestId: `update-of-the-${subject}`, ...change });
}

const CALLS: Readonly<Record<string, Call>> = {
  "is created": create,
  "is updated": update,
  async "is rotated"(api, subject) {
    const { token } = await create(api, subject);
    await api.rotate({
      token,
      trigger: RotationTrigger.REAUTHENTICATION,
      aal: 2,
      authenticatedAt: millisToTimestamp(Date.now()),
    });
  },
  async "is revoked"(api, subject) {
    const { sessionId } = await create(api, subject);
    await api.revoke({
      target: { $case: "sessionId", value: sessionId },
      requestId: `revocation-of-${subject}`,
    });
  },
};

function configuration(write: string | undefined): object {
  return { policies: POLICIES, encryption: keysSection(deployment, { ids: ["one"], write }) };
}

describe.each([
  ["in plain text", undefined],
  ["encrypted", "one"],
])("a session of 1 KB that is stored %s", (_name, writeKey) => {
  it.each(Object.entries(CALLS))("retains at most 4 KB of buffers after it %s", async (_, call) => {
    const file = deployment.configurationFile(configuration(writeKey));
    const { api } = await deployment.startAuthority({ configurationPath: file.path });
    await call(api, "first-user");
    const before = await bufferBytes();

    for (let user = 0; user < SESSIONS; user += 1) await call(api, `user-${user}`);

    expect(((await bufferBytes()) - before) / SESSIONS).toBeLessThan(BYTES_MAX);
  });
});

it("a session of 1 KB retains at most 4 KB of buffers after it is re-encrypted", async () => {
  const file = deployment.configurationFile(configuration(undefined));
  const { api } = await deployment.startAuthority({ configurationPath: file.path });
  const reencrypt = api.admin.reencryptSessions.bind(api.admin);
  const before = await bufferBytes();
  for (let user = 0; user < SESSIONS; user += 1) await update(api, `user-${user}`);
  file.write(configuration("one"));

  let [pageToken, rewritten] = ["", 0];
  do {
    const request = { keyId: "one", pageToken };
    // The call fails until the authority has reloaded the file.
    const page = await eventually(() => invoke(reencrypt, request));
    pageToken = page.nextPageToken;
    rewritten += page.rewritten;
    useUpSlab();
  } while (pageToken !== "");

  expect(rewritten).toBe(SESSIONS);
  expect(((await bufferBytes()) - before) / SESSIONS).toBeLessThan(BYTES_MAX);
});
