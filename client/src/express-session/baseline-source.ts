import type { Reporter } from "../base/reporter.ts";
import type { BaselineSource } from "../web/baseline.ts";
import { type SubjectOption, textsOf } from "./session-data.ts";

/** How a baseline reads the data of `req.session`, and reports a value that it has not saved. */
export function sessionDataSource(
  options: SubjectOption,
  reporter: Reporter,
): Pick<BaselineSource, "valuesOf" | "onDropped"> {
  return {
    valuesOf: (session) => textsOf(session, options),
    onDropped() {
      // The warning names no key, because some applications use secrets as keys.
      reporter.warnOnce(
        "a session value was not saved, because it was read before an updateSubject",
        "to write that key, first call req.session.reload(), or the store's get",
      );
    },
  };
}
