import type { TargetedSubmitEvent, VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";

import type { Incident } from "./api.js";
import { Confirm, type Outcome, Report } from "./confirm.js";
import { reveal } from "./focus.js";
import { boundText, durationText } from "./format.js";
import { Choice, valuesOf } from "./forms.js";
import { Badge, Loaded, type ViewProps } from "./parts.js";
import { request } from "./request.js";

const END: Incident = { lastsMs: 0, stopCaching: false, stopCreating: false };

const DURATIONS = [15, 60, 4 * 60, 24 * 60].map(
  (minutes) => [minutes * 60_000, durationText(minutes * 60_000)] as const,
);

/** Lists the restrictions of an incident mode, as a sentence. */
export function restrictionsText({ maxStalenessMs, stopCaching, stopCreating }: Incident): string {
  const bound =
    maxStalenessMs === undefined ? "" : `The staleness bound is ${durationText(maxStalenessMs)}.`;
  const caching = stopCaching ? "Caching is off." : bound;
  return `${stopCreating ? "New logins are blocked. " : ""}${caching}`.trim();
}

/** Shows, sets and ends incident mode. */
export function IncidentMode({ status }: ViewProps): VNode {
  const [pendingMode, setPendingMode] = useState<Incident>();
  const [outcome, setOutcome] = useState<Outcome & { isOn: boolean }>();
  const isOn = status.data?.incident !== undefined;
  // The mode can also expire, or be changed elsewhere. That outdates the last report.
  useLayoutEffect(() => {
    if (outcome?.isOn !== isOn) setOutcome(undefined);
  }, [isOn]);
  function close(result: Outcome | undefined): void {
    setPendingMode(undefined);
    setOutcome(result && { ...result, isOn: pendingMode !== END });
    status.refresh();
  }
  return (
    <>
      {pendingMode && <ConfirmChange mode={pendingMode} onClose={close} />}
      <Report outcome={pendingMode ? undefined : outcome} />
      <Loaded query={status} needs="auditor or admin, with access to all tenants">
        {({ incident, maxStalenessMs }) => (
          <>
            <section class="card">
              <header class="bar">
                <h2>
                  Current state{" "}
                  {incident ? <Badge tone="bad">On</Badge> : <Badge tone="good">Off</Badge>}
                </h2>
                {incident && (
                  <button class="quiet red" onClick={setPendingMode.bind(undefined, END)}>
                    End incident mode
                  </button>
                )}
              </header>
              <p>
                {incident
                  ? `${restrictionsText(incident)} It ends in ${durationText(incident.lastsMs)}.`
                  : `A cache may accept a revoked session for at most ${durationText(maxStalenessMs)}, or longer if Redis fails over.`}
              </p>
            </section>
            <Settings
              isOn={incident !== undefined}
              boundMs={maxStalenessMs}
              onSet={setPendingMode}
            />
          </>
        )}
      </Loaded>
    </>
  );
}

function Settings(props: {
  isOn: boolean;
  boundMs: number;
  onSet: (mode: Incident) => void;
}): VNode {
  const [isEmpty, setEmpty] = useState(false);
  // During an incident, the authority does not report the configured bound.
  const bounds = [500, 1000, 2000].filter((ms) => props.isOn || ms < props.boundMs);
  function submit(event: TargetedSubmitEvent<HTMLFormElement>): void {
    const { lasts, bound = "", caching, creating } = valuesOf(event);
    const mode = {
      lastsMs: Number(lasts),
      maxStalenessMs: bound === "" ? undefined : Number(bound),
      stopCaching: caching !== undefined,
      stopCreating: creating !== undefined,
    };
    const hasNone = restrictionsText(mode) === "";
    setEmpty(hasNone);
    if (!hasNone) props.onSet(mode);
  }
  return (
    <form class="card" onSubmit={submit}>
      <h2>{props.isOn ? "Replace the restrictions" : "Restrictions"}</h2>
      <label class="check">
        <input type="checkbox" name="creating" /> Block new logins
        <small>The authority creates no sessions. Existing sessions keep working.</small>
      </label>
      <label class="check">
        <input type="checkbox" name="caching" /> Turn off caching
        <small>Every validation calls the authority, which raises its load.</small>
      </label>
      <div class="filters">
        <Choice
          label="Staleness bound"
          name="bound"
          options={[["", "As configured"], ...bounds.map((ms) => [ms, durationText(ms)] as const)]}
        />
        <Choice label="Ends after" name="lasts" options={DURATIONS} />
        <button>Set incident mode</button>
      </div>
      {isEmpty && (
        <p class="notice warn" role="alert" ref={reveal}>
          Choose at least one restriction.
        </p>
      )}
    </form>
  );
}

function ConfirmChange(props: {
  mode: Incident;
  onClose: (outcome: Outcome | undefined) => void;
}): VNode {
  const { mode } = props;
  const isEnd = mode.lastsMs === 0;
  return (
    <Confirm
      title={isEnd ? "End incident mode?" : "Turn on incident mode?"}
      action={isEnd ? "End now" : "Turn on"}
      needs="admin, with access to all tenants"
      send={() => request("incident", mode)}
      describe={({ effectiveWithinMs: ms }) => ({
        tone: ms === undefined ? "warn" : "good",
        title: isEnd ? "Incident mode ended" : "Incident mode set",
        text:
          ms === undefined
            ? "The authority cannot bound how long caches take to apply this."
            : `Every cache applies this within ${boundText(ms)}.`,
      })}
      onClose={props.onClose}
    >
      <p>
        {isEnd
          ? "Logins and caching return to their configured settings for all tenants."
          : `This affects all tenants for ${durationText(mode.lastsMs)}. ${restrictionsText(mode)}`}
      </p>
    </Confirm>
  );
}
