import { useEffect, useState } from "preact/hooks";

import type { Api, Failure } from "./api.js";
import { request } from "./request.js";

/** The pause before a failed read is repeated. */
const RETRY_MS: Readonly<Record<Failure["kind"], number>> = {
  disconnected: 2000,
  unavailable: 2000,
  locked: 2000,
  failed: 5000,
  denied: 4000,
  invalid: Infinity,
  "not-found": Infinity,
};

/** The audit trail records each denied call, so that pause doubles, up to about four minutes. */
const DOUBLINGS_MAX = 6;

/** The state of a read. It is loading while it has neither data nor a failure. */
export interface Query<Data> {
  /** During an outage, this is the last data that arrived. */
  readonly data?: Data | undefined;
  readonly failure?: Failure | undefined;
  readonly refresh: () => void;
}

/** True for a failure that can pass without anyone changing the request or the caller's rights. */
export function isOutage(failure: Failure | undefined): boolean {
  return ["disconnected", "unavailable", "failed"].includes(failure?.kind ?? "");
}

/** Reads now, again every `everyMs` while the tab is visible, and again after a failure. */
export function useQuery<Name extends keyof Api>(
  name: Name,
  body: Api[Name]["request"],
  everyMs = Infinity,
): Query<Api[Name]["response"]> {
  type State = Omit<Query<Api[Name]["response"]>, "refresh"> & { key: string };
  const key = JSON.stringify([name, body]);
  const [state, setState] = useState<State>({ key });
  const [refreshCount, setRefreshCount] = useState(0);

  useEffect(() => {
    let isCurrent = true;
    let denials = 0;
    let timer: number | undefined;
    function read(): void {
      request(name, body).then(({ data, failure }) => {
        if (!isCurrent) return;
        setState((old) => ({
          key,
          failure,
          data: isOutage(failure) && old.key === key ? old.data : data,
        }));
        const pauseMs = failure === undefined ? everyMs : RETRY_MS[failure.kind];
        denials = failure?.kind === "denied" ? denials + 1 : 0;
        const factor = 2 ** Math.min(Math.max(denials - 1, 0), DOUBLINGS_MAX);
        if (pauseMs !== Infinity) timer = setTimeout(readIfVisible, pauseMs * factor);
      }, reportError);
    }
    function readIfVisible(): void {
      if (document.hidden) timer = setTimeout(readIfVisible, 500);
      else read();
    }
    read();
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [key, refreshCount, everyMs]);

  return {
    ...(state.key === key && state),
    refresh: () => {
      setRefreshCount((old) => old + 1);
    },
  };
}
