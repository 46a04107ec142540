import type { Clock } from "#server/base/clock.ts";
import type { Revision } from "#server/session/revision.ts";
import type { IncidentMode } from "#server/store/incident.ts";
import type { PullResult } from "#server/store/revocation-log.ts";

import { ScriptedLog } from "../../../unit/server/revocations/scripted-log.ts";

/** Long enough that a poll is in flight when a Sync arrives. */
const READ_MS = 60;

/** A log that retains one event, and whose reads are out of date when they return. */
export class SlowLog extends ScriptedLog {
  incident: IncidentMode | undefined;
  readonly #clock: Clock;

  constructor(clock: Clock) {
    super(1);
    this.#clock = clock;
  }

  override async pull(
    partition: number,
    from: Revision | undefined,
    limit: number,
  ): Promise<PullResult> {
    const { incident } = this;
    const [result] = await Promise.all([
      super.pull(partition, from, limit),
      new Promise<void>((resolve) => this.#clock.setTimer(READ_MS, resolve)),
    ]);
    return { ...result, incident };
  }
}
