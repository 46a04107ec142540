import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { SessionApi } from "../../kit/clients/session-api.js";
import { Deployment } from "../../kit/deployment/deployment.js";
import { keysSection } from "../../kit/deployment/encryption-keys.js";
import { Canaries } from "./canaries.js";
import { delegate } from "./traffic.js";

interface HeapFindings {
  readonly bytes: number;
  readonly secrets: readonly string[];
  /** Positive control: the number of public session ids in the snapshot. */
  readonly sessionIds: number;
  /** The number of validation results of each kind. */
  readonly kinds: Readonly<Record<string, number>>;
  readonly hits: number;
  readonly entries: number;
}

/** Each token is padded to this length in the file that `sdk-process.ts` reads. */
const SLOT_BYTES = 200;
const CONCURRENCY = 32;
const PROCESS_MS = 120_000;

/**
 * Validates tokens in an SDK process, and searches its heap snapshot for them (S-20, T-16). A tenth
 * of the tokens are revoked, and a third are delegation tokens.
 */
export async function searchHeap(options: {
  readonly sessions: number;
  readonly validations: number;
  /** Makes the service retain a token, to prove that the search finds it. @default false */
  readonly isPlanted?: boolean;
}): Promise<HeapFindings> {
  await using deployment = new Deployment();
  const folder = deployment.folder();
  const authority = await deployment.startAuthority({
    configuration: { delegation: keysSection(deployment, { ids: ["one"], write: "one" }) },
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
  const snapshot = readFileSync(snapshotFile);
  const text = snapshot.toString("latin1");
  return {
    bytes: snapshot.length,
    secrets: secrets.findInBytes(snapshot),
    sessionIds: sessionIds.filter((id) => text.includes(id)).length,
    ...(JSON.parse(line) as Pick<HeapFindings, "kinds" | "hits" | "entries">),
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
  async function createOne(index: number): Promise<void> {
    const { token, session } = await api.create({ subject: `subject-${index}` });
    const presented = index % 3 === 2 ? (await delegate(api, token)).token : token;
    secrets.addToken(presented);
    sessionIds.push(session?.sessionId ?? "");
    parts.push(
      Buffer.from(presented.padEnd(SLOT_BYTES), "latin1").map((byte) => byte ^ 0xff) as Buffer,
    );
    if (index % 10 === 0) await api.revoke({ target: { $case: "token", value: token } });
  }
  for (let from = 0; from < sessions; from += CONCURRENCY) {
    const batchSize = Math.min(CONCURRENCY, sessions - from);
    await Promise.all(
      Array.from({ length: batchSize }, async (_, at) => {
        await createOne(from + at);
      }),
    );
  }
  return { secrets, sessionIds, maskedTokens: Buffer.concat(parts) };
}
