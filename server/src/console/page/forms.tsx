import type { ComponentChildren, TargetedSubmitEvent, VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

import { linkTo, type Route } from "./route.js";

const TOKEN = /ccr?1_[0-9A-Za-z]{40}|ccd1_[\w-]{40}/;

/** Stops the browser's own submission, and returns the form's values. */
export function valuesOf(event: TargetedSubmitEvent<HTMLFormElement>): Record<string, string> {
  event.preventDefault();
  const entries = [...new FormData(event.currentTarget)];
  return Object.fromEntries(entries.map(([name, to]) => [name, typeof to === "string" ? to : ""]));
}

/** A form that puts its values into the route, so that Back and reloading work. */
export function Filters(props: {
  view: string;
  /** The values of the fields, by name. */
  values: Route["params"];
  action: string;
  /** Called if the values are those of the current route. */
  onRepeat: () => void;
  children: ComponentChildren;
}): VNode {
  const form = useRef<HTMLFormElement>(null);
  const [hasToken, setHasToken] = useState(false);
  useLayoutEffect(() => {
    for (const field of form.current?.querySelectorAll<HTMLInputElement>("[name]") ?? []) {
      field.value = props.values[field.name] ?? "";
    }
  }, [JSON.stringify(props.values)]);

  function submit(event: TargetedSubmitEvent<HTMLFormElement>): void {
    const values = valuesOf(event);
    // A pasted token must not end up in the browser's history.
    const isToken = Object.values(values).some((value) => TOKEN.test(value));
    setHasToken(isToken);
    if (isToken) return;
    if (Object.entries(values).every(([name, value]) => value === (props.values[name] ?? ""))) {
      props.onRepeat();
    }
    location.hash = linkTo(props.view, values);
  }
  return (
    <>
      <form class="filters" ref={form} onSubmit={submit}>
        {props.children}
        <button>{props.action}</button>
      </form>
      {hasToken && (
        <p class="notice warn" role="alert">
          That is a session token, which is a secret. Search by user or session id instead.
        </p>
      )}
    </>
  );
}

/** A labelled text field. */
export function Field(props: {
  label: string;
  name: string;
  required?: boolean;
  placeholder?: string;
}): VNode {
  const { label, ...input } = props;
  return (
    <label>
      {label}
      <input {...input} autocomplete="off" autocapitalize="off" spellcheck={false} />
    </label>
  );
}

/** A labelled list of values and their names. */
export function Choice(props: {
  label: string;
  name: string;
  options: readonly (readonly [value: string | number, name: string])[];
}): VNode {
  return (
    <label>
      {props.label}
      <select name={props.name}>
        {props.options.map(([value, name]) => (
          <option value={value}>{name}</option>
        ))}
      </select>
    </label>
  );
}
