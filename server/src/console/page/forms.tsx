import type { ComponentChildren, TargetedSubmitEvent, VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

import { reveal } from "./focus.js";
import { linkTo, type Route } from "./route.js";

const TOKEN = /ccr?1_[0-9A-Za-z]{40}|ccd1_[\w-]{40}/;

/** Stops the browser's own submission, and returns the form's values. */
export function valuesOf(event: TargetedSubmitEvent<HTMLFormElement>): Record<string, string> {
  event.preventDefault();
  const entries = [...new FormData(event.currentTarget)];
  return Object.fromEntries(entries.map(([name, to]) => [name, typeof to === "string" ? to : ""]));
}

/** A form that puts its values into the route, trimmed, so that Back and reloading work. */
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
  /** The last search as it was typed, if trimming changed it. */
  const [untrimmed, setUntrimmed] = useState<Record<string, string>>();
  useLayoutEffect(() => {
    for (const field of form.current?.querySelectorAll<HTMLInputElement>("[name]") ?? []) {
      field.value = props.values[field.name] ?? "";
    }
  }, [JSON.stringify(props.values), untrimmed]);

  /** A tenant or a user id can have outer spaces, so a value that came from a link keeps them. */
  function trim(typed: Record<string, string>): Record<string, string> {
    const entries = Object.entries(typed);
    return Object.fromEntries(
      entries.map(([name, value]) => [name, value === props.values[name] ? value : value.trim()]),
    );
  }
  function isCurrent(values: Record<string, string>): boolean {
    return Object.entries(values).every(([name, value]) => value === (props.values[name] ?? ""));
  }
  function submit(event: TargetedSubmitEvent<HTMLFormElement>): void {
    const typed = valuesOf(event);
    const values = trim(typed);
    // A pasted token must not end up in the browser's history.
    const isToken = Object.values(values).some((value) => TOKEN.test(value));
    setHasToken(isToken);
    if (isToken) return;
    setUntrimmed(JSON.stringify(typed) === JSON.stringify(values) ? undefined : typed);
    if (isCurrent(values)) props.onRepeat();
    location.hash = linkTo(props.view, values);
  }
  return (
    <>
      <form class="filters" ref={form} onSubmit={submit}>
        {props.children}
        <button>{props.action}</button>
      </form>
      {untrimmed && isCurrent(trim(untrimmed)) && !isCurrent(untrimmed) && (
        <p class="notice warn" role="status">
          Spaces around your input were removed. If they are part of the tenant or the user id,{" "}
          <a href={linkTo(props.view, untrimmed)}>search with the spaces</a>.
        </p>
      )}
      {hasToken && (
        <p class="notice warn" role="alert" ref={reveal}>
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
