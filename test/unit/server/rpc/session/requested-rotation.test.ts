import { deriveSuccessor } from "#server/rpc/session/requested-rotation.ts";
import { parseToken, tokenDigest } from "#server/session/token.ts";
import { RotateSessionRequest } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { TOKEN_VECTORS } from "../../../token-vectors.ts";

describe("the successor token of a rotation", () => {
  it.each(TOKEN_VECTORS.successors)(
    "is derived from the token's secret, never from the whole token: $nonce",
    (vector) => {
      const presented = parseToken(vector.presented) ?? expect.fail("The vector is no token");
      const rotation = {
        request: RotateSessionRequest.create({ token: vector.presented }),
        trigger: "periodic",
        presented,
        presentedDigest: tokenDigest(vector.presented),
      } as const;

      const nonce = Buffer.from(vector.nonce, "hex");
      const successor = deriveSuccessor(rotation, presented.sessionId, nonce);

      expect(successor).toEqual({ token: vector.token, recoveryToken: vector.recovery_token });
      expect(successor.token).not.toBe(vector.never);
    },
  );
});
