import { NO_KEYS } from "../../../session/cipher.ts";
import type { RevocationEvent } from "../../../session/event.ts";
import { decryptSessionData } from "../../codec/encrypted-data.ts";
import { encodeUpdateVersion, valuesDigest } from "../../codec/values-digest.ts";
import { ReplyList } from "../scripts/reply.ts";
import type { ReplayTarget } from "./track-journal.ts";

/** Each concurrent replay for the same session costs an attempt. The session is revoked after these. */
const ATTEMPTS_MAX = 50;

/** Exempts a session from the replay of a lost `updateSubject`, if its record has the values (P-141). */
export async function reassertUpdate(
  { runner, partition }: Omit<ReplayTarget, "generation">,
  event: Pick<RevocationEvent, "proof"> & { session?: string; first: string; place: string },
): Promise<void> {
  const { proof, session: sessionId } = event;
  if (proof === undefined || sessionId === undefined) return;
  // Lua encodes an empty list as an object.
  const names = Array.from(proof.keys);
  let args: (string | Buffer)[] = [JSON.stringify({ ...event, partition })];
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    const reply = new ReplyList(
      await runner.send("reassert_update", {
        partition,
        attempt: "replay an updateSubject that Redis lost",
        keys: [runner.keys.head(partition)],
        args: [...runner.logArguments, ...args],
      }),
    );
    if (reply.length === 0) return;
    const [keyring, data] = [runner.state.keyring?.() ?? NO_KEYS, reply.bytes(0)];
    const plain = decryptSessionData(keyring, { sessionId, data });
    if (plain === undefined) return;
    const keys = [undefined, ...keyring.keys.values()];
    const digests = keys.map((key) => valuesDigest(plain, names, key));
    // A running request may have read any of the lost versions (P-142).
    const version = Math.max(proof.version, reply.number(1)) + 1;
    const field = encodeUpdateVersion(version);
    args = [JSON.stringify({ ...event, partition, digests, version }), data, field];
  }
}
