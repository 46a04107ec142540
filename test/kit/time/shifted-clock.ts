import { type Clock, systemClock } from "@coatcheck/client";

/** The system's clock, which can be put forward. */
export class ShiftedClock implements Clock {
  shiftMs = 0;
  readonly monotonicMs = (): number => systemClock.monotonicMs() + this.shiftMs;
  readonly wallMs = (): number => systemClock.wallMs() + this.shiftMs;
  readonly setTimer = systemClock.setTimer.bind(systemClock);
}
