import { type Clock, systemClock } from "@coatcheck/client";

/** The system clock plus an adjustable offset. */
export class ShiftedClock implements Clock {
  shiftMs = 0;
  readonly monotonicMs = (): number => systemClock.monotonicMs() + this.shiftMs;
  readonly wallMs = (): number => systemClock.wallMs() + this.shiftMs;
  readonly setTimer = systemClock.setTimer.bind(systemClock);
}
