import { readFileSync } from "node:fs";

interface Vectors {
  tokens: {
    session_id: string;
    partition: number;
    secret_bytes: string;
    secret: string;
    token: string;
    digest: string;
    recovery_token: string;
  }[];
  malformed: { token: string; why: string }[];
  creations: {
    session_id: string;
    retry_secret: string;
    nonce: string;
    token: string;
    recovery_token: string;
  }[];
  successors: {
    presented: string;
    nonce: string;
    token: string;
    recovery_token: string;
    never: string;
  }[];
  partitions: { tenant_id: string; subject: string; partition: number; key_digest: string }[];
}

/** The published test vectors for tokens. */
export const TOKEN_VECTORS = JSON.parse(
  readFileSync(new URL("../../proto/vectors/tokens.json", import.meta.url), "utf8"),
) as Vectors;
