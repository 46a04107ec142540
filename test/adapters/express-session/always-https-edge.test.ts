import { createHmac } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect, it } from "vitest";

import { outcomeOf, startEdgeDeployment } from "../../api/edge/deployment.ts";
import { collectWarnings } from "./shop.ts";

it("exchanges Safari 15's old cookie at the edge once always_https is set", async () => {
  const { folder, sessions, configure, auth } = await startEdgeDeployment();
  const [id, secret] = ["an-old-session-id-of-ada", "the secret of express-session"];
  writeFileSync(join(folder, "secret"), secret);
  await sessions.importSession(id, { subject: "ada" });
  const signature = createHmac("sha256", secret).update(id).digest("base64").replace("=", "");
  const headers = {
    cookie: `connect.sid=${encodeURIComponent(`s:${id}.${signature}`)}`,
    "user-agent": "Mozilla/5.0 Version/15.6 Safari/605.1.15",
    "x-forwarded-host": "shop.example",
    "x-forwarded-proto": "http",
  };
  const warnings = collectWarnings();

  configure({ express_session: { secret_files: ["secret"] } });
  const withheld = await outcomeOf(auth("user", "", headers));
  configure({ express_session: { secret_files: ["secret"], always_https: true } });
  const exchanged = await outcomeOf(auth("user", "", headers));

  expect([withheld, exchanged]).toEqual(["401 no-token", "200 ada"]);
  expect(warnings).toEqual([expect.stringContaining("express_session.always_https")]);
});
