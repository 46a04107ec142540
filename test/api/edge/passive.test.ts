import { expect, it } from "vitest";

import { outcomeOf, startEdgeDeployment } from "./deployment.ts";

it.for([true, false])("records activity according to a rule's passive: %s", async (passive) => {
  const { auth, sessions, edge } = await startEdgeDeployment({ rules: { poll: { passive } } });
  const { token, session } = await sessions.create({ subject: "ada", policy: "exact" });

  expect(await outcomeOf(auth("poll", token.reveal()))).toBe("200 ada");
  expect(await outcomeOf(auth("poll", token.reveal()))).toBe("200 ada");
  // Closing reports the pending touches.
  await edge.close();

  const { lastSeenAtMs } = await sessions.get(session.sessionId);
  expect(lastSeenAtMs === session.lastSeenAtMs).toBe(passive);
});
