import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { SessionApi } from "../../kit/clients/session-api.ts";
import { Deployment } from "../../kit/deployment/deployment.ts";
import { keysSection } from "../../kit/deployment/encryption-keys.ts";
import { Canaries } from "./canaries.ts";
import { delegate, delegateForHeader, type Issued } from "./traffic.ts";

interface HeapFindings {
  readonly bytes: number;
  readonly secrets: readonly string[];
  /** Positive control: the number of public session ids in the snapshot. */
  readonly sessionIds: number;
  /** The number of validation results of each kind. */
  readonly kinds: Readonly<Record<string, number>>;
  readonly hits: number;
  readonly entries: number;
  readonly signedSessionsUsed: number;
}

/** Each token, with its signed session, is padded to this length in the file that `sdk-process.ts` reads. */
const SLOT_BYTES = 1_024;
const CONCURRENCY = 32;
const PROCESS_MS = 120_000;

/**
 * Validates tokens in an SDK process, and searches its heap snapshot for them (S-20, T-16). A tenth
 * of the tokens are revoked, and a third are delegation tokens. Half of those come with a signed
 * session, which the search also covers.
 */
export async function searchHeap(options: {
  readonly sessions: number;
  readonly validations: number;
  /** Makes the service retain a token and a signed session, to prove that the search finds them. @default false */
  readonly isPlanted?: boolean;
}): Promise<HeapFindings> {
  await using deployment = new Deployment();
  const folder = deployment.folder();
  const keys = keysSection(deployment, { ids: ["one"], write: "one" });
  const authority = await deployment.startAuthority({
    configuration: { delegation: { ...keys, signed_sessions: true } },
  });
  const { secrets, sessionIds, maskedTokens } = await createTokens(authority.api, options.sessions);
  const tokensFile = join(folder, "tokens");
  writeFileSync(tokensFile, maskedTokens, { mode: 0o600 });
  const snapshotFile = join(folder, "service.heapsnapshot");
  const plant = options.isPlanted === true ? ["planted"] : [];
  const args = [authority.address, tokensFile, snapshotFile, String(options.validations), ...plant];
  const child = deployment.startChild("test/guarantee/leaks/sdk-process.ts", { args });
  const [line] = await child.waitForLine(/^\{.*\}$/, PROCESS_MS);
  await child.exited;
  const counts = JSON.parse(line) as Omit<HeapFindings, "bytes" | "secrets" | "sessionIds">;
  if (counts.signedSessionsUsed === 0) throw new Error("The service used no signed session");
  const snapshot = readFileSync(snapshotFile);
  const text = snapshot.toString("latin1");
  return {
    bytes: snapshot.length,
    secrets: secrets.findInBytes(snapshot),
    sessionIds: sessionIds.filter((id) => text.includes(id)).length,
    ...counts,
  };
}

interface Tokens {
  readonly secrets: Canaries;
  readonly sessionIds: readonly string[];
  readonly maskedTokens: Buffer;
}

async function createTokens(api: SessionApi, sessions: number): Promise<Tokens> {
  const secrets = new Canaries();
  const sessionIds: string[] = [];
  const parts: Buffer[] = [];
  async function present(token: string, index: number): Promise<Issued> {
    if (index % 3 !== 2) return { token };
    return await (index % 2 === 0 ? delegateForHeader(api, token) : delegate(api, token));
  }
  async function createOne(index: number): Promise<void> {
    const { token, session } = await api.create({ subject: `subject-${index}` });
    const { token: presented, signedSession = "" } = await present(token, index);
    secrets.addToken(presented);
    if (signedSession !== "") secrets.addSignedSession(signedSession);
    sessionIds.push(session?.sessionId ?? "");
    const slot = Buffer.from(`${presented} ${signedSession}`.padEnd(SLOT_BYTES), "latin1");
    parts[index] = slot.map((byte) => byte ^ 0xff) as Buffer;
    if (index % 10 === 0) await api.revoke({ target: { $case: "token", value: token } });
  }
  // The service starts later, and so ignores a session that was signed before a revocation.
  for (const isRevoked of [true, false]) {
    const indexes = [...Array(sessions).keys()].filter((index) => (index % 10 === 0) === isRevoked);
    while (indexes.length > 0) await Promise.all(indexes.splice(0, CONCURRENCY).map(createOne));
  }
  return { secrets, sessionIds, maskedTokens: Buffer.concat(parts) };
}
