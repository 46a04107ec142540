import type { Clock } from "../base/clock.js";
import type { CsrfTokens } from "./csrf.js";
import type { GateOptions } from "./gate-options.js";
import type { RotationSchedule } from "./rotation-schedule.js";
import type { SessionCookies } from "./session-cookies.js";

/** A request of any framework, as an adapter describes it. */
export interface GateRequest<Native> {
  /** The framework's own request, which the functions among the options are called with. */
  readonly native: Native;
  /** The method, in upper case. */
  readonly method: string;
  readonly ipAddress: string | undefined;
  /** Returns a header by its name in lower case. */
  readonly header: (name: string) => string | undefined;
  /** Returns the parsed body of a form, or a promise of it. Asked only for a CSRF token. */
  readonly form?: () => unknown;
  /** Has a function called when the response or its connection ends, or at once if it has. */
  readonly onEnd: (listener: () => void) => void;
}

/** The parts that all requests of a gate share. */
export interface GateParts<Native> {
  readonly options: GateOptions<Native>;
  readonly clock: Clock;
  readonly cookies: SessionCookies;
  readonly csrfTokens: CsrfTokens | undefined;
  readonly schedule: RotationSchedule | undefined;
}
