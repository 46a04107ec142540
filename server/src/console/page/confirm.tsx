import type { ComponentChildren, TargetedSubmitEvent, VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

import type { Failure } from "./api.js";
import { reveal } from "./focus.js";
import { valuesOf } from "./forms.js";
import { Problem } from "./parts.js";
import type { Result } from "./request.js";

/** The result of a change, as shown to the operator. */
export interface Outcome {
  readonly tone: "good" | "warn";
  readonly title: string;
  readonly text: string;
}

const UNKNOWN: Outcome = {
  tone: "warn",
  title: "Cannot tell whether the change took effect",
  text: "The authority did not confirm it. Check the current state and the audit trail.",
};

interface ConfirmProps<Data> {
  readonly title: string;
  readonly action: string;
  readonly needs: string;
  /** A retry of an unconfirmed attempt has the same values and the same request id. */
  readonly send: (values: Record<string, string>, requestId: string) => Promise<Result<Data>>;
  readonly describe: (data: Data) => Outcome;
  /** The outcome is undefined if nothing changed. */
  readonly onClose: (outcome: Outcome | undefined) => void;
  readonly children: ComponentChildren;
}

/** A modal dialog that asks before it makes a change. Closing it returns the focus. */
export function Confirm<Data>(props: ConfirmProps<Data>): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const outcome = useRef<Outcome | undefined>(undefined);
  const [requestId] = useState(() => crypto.randomUUID());
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState<Failure>();
  /** The values of an attempt that may have taken effect. No later failure disproves that. */
  const [unconfirmed, setUnconfirmed] = useState<Record<string, string>>();
  useLayoutEffect(() => dialog.current?.showModal(), []);
  useLayoutEffect(() => {
    reveal(dialog.current?.querySelector(".notice") ?? null);
  }, [failure]);

  function submit(event: TargetedSubmitEvent<HTMLFormElement>): void {
    const values = { ...valuesOf(event), ...unconfirmed };
    if (isBusy) return;
    setBusy(true);
    setFailure(undefined);
    outcome.current = UNKNOWN;
    props.send(values, requestId).then((result) => {
      if (result.failure === undefined) {
        outcome.current = props.describe(result.data);
        dialog.current?.close();
        return;
      }
      if (result.failure.uncertain) setUnconfirmed(values);
      else if (unconfirmed === undefined) outcome.current = undefined;
      setFailure(result.failure);
      setBusy(false);
      dialog.current?.querySelector<HTMLElement>(".danger")?.focus();
    }, reportError);
  }
  function closed(): void {
    props.onClose(outcome.current);
  }
  const isUnknown = unconfirmed !== undefined;
  return (
    <dialog ref={dialog} aria-labelledby="confirm-title" onClose={closed}>
      <article>
        <h2 id="confirm-title">{props.title}</h2>
        <form onSubmit={submit}>
          <fieldset disabled={isUnknown} onFocusIn={revealField}>
            {props.children}
          </fieldset>
          {failure && (
            <Problem
              failure={failure}
              needs={props.needs}
              title={isUnknown ? UNKNOWN.title : "Nothing was changed"}
            >
              {isUnknown && <p>It is safe to try again.</p>}
            </Problem>
          )}
          <div class="actions">
            <button type="button" class="quiet" onClick={() => dialog.current?.close()}>
              {isUnknown || isBusy ? "Close" : "Cancel"}
            </button>
            <button class="danger" aria-busy={isBusy}>
              {isUnknown ? "Try again" : props.action}
            </button>
          </div>
        </form>
      </article>
    </dialog>
  );
}

/** The browser itself may reveal only a part of the focused field, and not its label. */
function revealField(): void {
  reveal(document.activeElement?.closest("label") ?? null);
}

/** Reports an outcome. It takes the focus, because the button that led to it may be gone. */
export function Report({ outcome }: { outcome: Outcome | undefined }): VNode | undefined {
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => box.current?.focus(), [outcome]);
  return (
    outcome && (
      <div class={`notice ${outcome.tone}`} role="status" tabIndex={-1} ref={box}>
        <strong>{outcome.title}</strong>
        <p>{outcome.text}</p>
      </div>
    )
  );
}
