import { Redis } from "ioredis";
import { generateKeyPair, jwtVerify, SignJWT } from "jose";
import { createClient } from "redis";

/* Common ways to look up a request's session, without the HTTP layer. */

const IDLE_MS = 1_800_000;

/**
 * Stores or signs the records, and returns a look-up for each way: it takes the index of a record
 * and resolves to the subject that it found.
 */
export async function openLookUps(url, records) {
  const plain = new Redis(url, { enableAutoPipelining: true });
  const cached = createClient({ url, clientSideCache: { ttl: 0, maxEntries: 0 } });
  await cached.connect();
  const { publicKey, privateKey } = await generateKeyPair("EdDSA");
  const jwts = [];
  for (const { token, session } of records) {
    // Each client has its own keys, because PEXPIRE drops a key from client-side caches.
    await plain.set(`plain:${token}`, JSON.stringify(session), "PX", IDLE_MS);
    await plain.set(`cached:${token}`, JSON.stringify(session), "PX", IDLE_MS);
    await cached.get(`cached:${token}`);
    const jwt = new SignJWT(session).setProtectedHeader({ alg: "EdDSA" }).setExpirationTime("1h");
    jwts.push(await jwt.sign(privateKey));
  }
  return {
    async ioredis(index) {
      const key = `plain:${records[index].token}`;
      const [text] = await Promise.all([plain.get(key), plain.pexpire(key, IDLE_MS)]);
      return JSON.parse(text).subject;
    },
    async nodeRedis(index) {
      return JSON.parse(await cached.get(`cached:${records[index].token}`)).subject;
    },
    async jose(index) {
      return (await jwtVerify(jwts[index], publicKey, { algorithms: ["EdDSA"] })).payload.subject;
    },
    nodeRedisMisses: () => cached.clientSideCache.stats().missCount - records.length,
  };
}
