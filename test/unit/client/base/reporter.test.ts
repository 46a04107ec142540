import { systemClock } from "#client/base/clock.ts";
import { Reporter } from "#client/base/reporter.ts";
import { expect, it, onTestFinished, vi } from "vitest";

it("emits a cause once, and logs it again after a minute unless it is of the configuration", () => {
  const now = vi.spyOn(systemClock, "monotonicMs");
  const emit = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => {
    now.mockRestore();
    emit.mockRestore();
  });
  const logged: string[] = [];
  const reporter = new Reporter({
    info: () => undefined,
    warn: (message, fields) => logged.push(`${message}: ${String(fields?.["cause"])}`),
  });

  for (const nowMs of [0, 59_999, 60_000]) {
    now.mockReturnValue(nowMs);
    reporter.warn("failed", `${nowMs} bytes`);
    reporter.warn("failed", "revoked");
    reporter.warnOnce("ignored", "set an option");
  }

  const first = ["failed: 0 bytes", "failed: revoked", "ignored: set an option"];
  expect(emit.mock.calls).toEqual(first.map((text) => [`Coatcheck: ${text}`]));
  expect(logged).toEqual([...first, "failed: 60000 bytes", "failed: revoked"]);
});
