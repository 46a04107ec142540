import { expect, it, onTestFinished, vi } from "vitest";

import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";
import { onNode } from "./frameworks/http.ts";
import { Browser, connect, startApplication } from "./site.ts";

it("emits one process warning per operation if a service without a logger lacks the role to rotate or exchange tokens", async () => {
  const [reader, writer] = [newServiceKey(), newServiceKey()];
  const authority = await deployment.startAuthority({
    configuration: callersSection([
      { name: "reader", roles: ["validator"], tenants: "*", key: reader },
      { name: "writer", roles: ["issuer"], tenants: "*", key: writer },
    ]),
  });
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => {
    warn.mockRestore();
  });
  const { token } = await connect(authority.address, undefined, writer).create({ subject: "ada" });
  const sessions = connect(authority.address, undefined, reader);
  const clock = new ShiftedClock();
  const options = { clock, rotation: { everyMs: 60_000 }, imported: { name: "sid", idOf: String } };

  for (const [cookie, is] of [
    [`__Host-session=${token.reveal()}`, "200 ada"],
    [`sid=${"a".repeat(32)}`, "503 unavailable"],
  ] as const) {
    const browser = new Browser([await startApplication(onNode, sessions, options)]);
    for (let round = 0; round < 3; round++) {
      expect(await browser.get("user", { headers: { cookie } })).toMatchObject({ is, cookies: [] });
      clock.shiftMs += 60_000;
    }
  }

  expect(warn.mock.calls).toEqual([
    [
      'Coatcheck: could not rotate a session token on schedule, because the authority denied permission. Give this service the "issuer" role',
    ],
    [
      'Coatcheck: could not exchange an imported session\'s cookie for a token, because the authority denied permission. Give this service the "issuer" role',
    ],
  ]);
});
