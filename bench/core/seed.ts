import { randomBytes } from "node:crypto";

import {
  CreateSessionRequest,
  type CreateSessionResponse,
  SessionServiceClient,
} from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";

/** The tenant of seeded sessions. */
export const TENANT = "bench";

/** A session as its owner knows it. */
export interface Seeded {
  readonly token: string;
  readonly sessionId: string;
  readonly subject: string;
}

/** Creates sessions through an authority, each of a new subject, with a device and one attribute. */
export async function seedSessions(address: string, count: number): Promise<Seeded[]> {
  const client = new SessionServiceClient(address, credentials.createInsecure());
  const run = randomBytes(4).toString("hex");
  const seeded: Seeded[] = [];
  let next = 0;
  async function work(): Promise<void> {
    while (next < count) {
      const subject = `${run}-${next++}`;
      const request = CreateSessionRequest.create({
        tenantId: TENANT,
        subject,
        clientId: "web",
        device: { id: "phone" },
        attributes: new Map([["locale", "en"]]),
      });
      const { token, session } = await new Promise<CreateSessionResponse>((resolve, reject) => {
        client.createSession(request, (error, response) => {
          if (error) reject(error);
          else resolve(response);
        });
      });
      seeded.push({ token, sessionId: session?.sessionId ?? "", subject });
    }
  }
  try {
    await Promise.all(Array.from({ length: 32 }, work));
    return seeded;
  } finally {
    client.close();
  }
}
