import { type ComponentChildren, createContext, type RefObject, type VNode } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";

import type { Failure, Info, Status, User } from "./api.js";
import { moveFocus } from "./focus.js";
import { clockText, dateText } from "./format.js";
import { isOutage, type Query } from "./query.js";
import { linkTo, type Route } from "./route.js";

export interface ViewProps {
  readonly info: Info;
  readonly params: Route["params"];
  /** The tenant of the route, or else the console's default. */
  readonly tenant: string;
  readonly status: Query<Status>;
}

/** The failure of the health check. It applies to every view, even if the view's own reads work. */
export const Outage = createContext<Failure | undefined>(undefined);

/** Control and format characters, except the two joiners that scripts and emoji need. */
const INVISIBLE = /(?![\u200c\u200d])[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;

const OUTER_SPACE = /^\s+|(?<!\s)\s+$/g;
const SHORT_ID = /^[\w@.-]{1,16}$/;
const LONG = /^(.{44}).{2,}(.{15})$/su;

export const SESSION_ID = "0[0-9a-f][0-9A-Za-z]{22}";
const IPV4 = String.raw`\d{1,3}(?:\.\d{1,3}){3}`;
const IPV6 = String.raw`(?:[\dA-Fa-f]{0,4}:){2,8}(?:${IPV4}|[\dA-Fa-f]{0,4})`;
const IP = String.raw`\[?(?:${IPV4}|${IPV6})(?:%\w{1,15})?\]?(?:[:/]\d{1,5})?`;
/** The lookahead excludes a label before an IP address, as in "ip:203.0.113.7". */
const HOST_AND_PORT = String.raw`[A-Za-z][\w.-]{0,252}:\d{1,5}(?![.:][\w:])`;
/** Captures a session id or an IP address, or else a host name with its port. */
const IDENTIFIER = new RegExp(
  String.raw`(?<!\w)(?:(${SESSION_ID}|${IP})|(${HOST_AND_PORT}))(?!\w)`,
);
/** A line that ends in "::" would read as a whole IPv6 address. */
const AFTER_SINGLE_COLON = /(?<=[^:]:)(?!:)/;

/**
 * Shows text from outside. It cannot reorder its surroundings or hide characters. `short` omits the
 * middle of a long text, because ids often differ only at the end.
 */
export function Text(props: { of: string; or?: string; short?: boolean | undefined }): VNode {
  const { of, or = "–", short = false } = props;
  if (of === "") return <span class="muted">{or}</span>;
  const escaped = of
    .replace(INVISIBLE, (match) => `\\u{${match.codePointAt(0)?.toString(16) ?? ""}}`)
    .replace(OUTER_SPACE, (match) => "␣".repeat(match.length));
  const shown = short ? escaped.replace(LONG, "$1…$2") : escaped;
  return <bdi title={shown === escaped ? undefined : escaped}>{keepIdentifiersWhole(shown)}</bdi>;
}

/** Marks the session ids and addresses in a string, because a part of one reads as another. */
function keepIdentifiersWhole(text: string): ComponentChildren {
  // `split` returns plain text and the two captures in turn.
  return text.split(IDENTIFIER).map((part: string | undefined, index) => {
    if (part === undefined || index % 3 === 0) return part;
    return (
      <span class={index % 3 === 1 ? "whole" : "whole host"}>
        {part.split(AFTER_SINGLE_COLON).map((piece, at) => [at > 0 && <wbr />, piece])}
      </span>
    );
  });
}

/** Links to a user's devices. A short user id stays on one line. */
export function UserLink({ tenant, subject, short }: User & { short?: boolean }): VNode {
  return (
    <a
      class={SHORT_ID.test(subject) ? "unbroken" : undefined}
      href={linkTo("users", { tenant, subject })}
    >
      <Text of={subject} short={short} />
    </a>
  );
}

export function SessionLink({ tenant, sessionId }: { tenant: string; sessionId: string }): VNode {
  return (
    <a class="id" href={linkTo("users", { tenant, session: sessionId })}>
      <Text of={sessionId} />
    </a>
  );
}

export function Time({ atMs = 0 }: { atMs: number | undefined }): VNode {
  return (
    <time>
      {clockText(atMs)} <small>{dateText(atMs)}</small>
    </time>
  );
}

export function Badge(props: { tone: "good" | "warn" | "bad"; children: string }): VNode {
  return <span class={`badge ${props.tone}`}>{props.children}</span>;
}

export function Empty(props: { title: string; children?: ComponentChildren }): VNode {
  return (
    <div class="empty" role="status">
      <strong>{props.title}</strong>
      <p>{props.children}</p>
    </div>
  );
}

export const FAILURE_TITLES: Readonly<Record<Failure["kind"], string>> = {
  locked: "Locked",
  denied: "Access denied",
  invalid: "Check your input",
  "not-found": "Not found",
  disconnected: "Disconnected",
  unavailable: "Authority unavailable",
  failed: "The request failed",
};

/** Explains a failure. `needs` names the roles and tenants that the request requires. */
export function Problem(props: {
  failure: Failure;
  needs: string;
  title?: string;
  children?: ComponentChildren;
}): VNode {
  const { kind, message } = props.failure;
  return (
    <div class={`notice ${kind === "denied" || kind === "failed" ? "bad" : "warn"}`} role="alert">
      <strong>{props.title ?? FAILURE_TITLES[kind]}</strong>
      <p>
        {message === "" ? (
          `The console's caller needs the role ${props.needs}.`
        ) : (
          <Text of={`${message}.`} />
        )}
      </p>
      {props.children}
    </div>
  );
}

/** Shows a read's loading state, its failure, and its data. */
export function Loaded<Data>(props: {
  query: Query<Data>;
  needs: string;
  children: (data: Data) => ComponentChildren;
}): VNode {
  const outage = useContext(Outage);
  const { data, failure = outage, refresh } = props.query;
  return (
    <>
      {failure && (
        <Problem failure={failure} needs={props.needs}>
          {isOutage(failure) && (
            <p>Retrying automatically. {data !== undefined && "The data below may be outdated."}</p>
          )}
          {failure.kind === "denied" && (
            <button class="quiet" onClick={refresh}>
              Check again
            </button>
          )}
        </Problem>
      )}
      {data !== undefined && props.children(data)}
      {data === undefined && props.query.failure === undefined && (
        <p class="empty" role="status">
          <span aria-busy="true" /> Loading…
        </p>
      )}
    </>
  );
}

/** Returns the ref for a table, which has the class `stacked` while its columns do not fit. */
function useStacking(): RefObject<HTMLTableElement | null> {
  const ref = useRef<HTMLTableElement>(null);
  // Unstacking a table only to measure it would shorten the page and move the scroll position.
  const neededPx = useRef(0);
  useLayoutEffect(() => {
    function fit(): void {
      const table = ref.current;
      if (!table?.parentElement) return;
      const availablePx = table.parentElement.offsetWidth;
      const isNarrow =
        availablePx < neededPx.current ||
        (matchMedia("(width < 52rem)").matches && !table.closest(".numbers"));
      table.classList.toggle("stacked", isNarrow);
      if (isNarrow || table.offsetWidth <= availablePx) return;
      neededPx.current = table.offsetWidth;
      table.classList.add("stacked");
    }
    fit();
    addEventListener("resize", fit);
    return () => {
      removeEventListener("resize", fit);
    };
  });
  return ref;
}

/** A table. If the screen is too narrow for it, each row becomes a list of labelled values. */
export function Table<Row>(props: {
  label: string;
  rows: readonly Row[];
  /** Identifies a row across refreshes, so that a focused link keeps its target. */
  rowKey: (row: Row) => string | number;
  /** By default, a row that leaves `rows` stays at the end of the table while it has the focus. */
  dropsFocusedRow?: boolean;
  /** The cells of a row, by column heading. */
  columns: Readonly<Record<string, (row: Row) => ComponentChildren>>;
}): VNode {
  const columns = Object.entries(props.columns);
  const ref = useStacking();
  const shown = useRef(props.rows);
  const focusedIndex =
    ref.current?.querySelector<HTMLTableRowElement>("tr:focus-within")?.sectionRowIndex;
  const focused = props.dropsFocusedRow === true ? undefined : shown.current[focusedIndex ?? -1];
  const hasLeft =
    focused !== undefined && !props.rows.map(props.rowKey).includes(props.rowKey(focused));
  shown.current = hasLeft ? [...props.rows, focused] : props.rows;
  return (
    <table ref={ref} aria-label={props.label}>
      <thead>
        <tr>
          {columns.map(([heading]) => (
            <th scope="col">{heading}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {shown.current.map((row) => (
          <tr key={props.rowKey(row)}>
            {columns.map(([heading, cell]) => (
              <td data-label={heading}>
                <div>{cell(row)}</div>
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** The position in a paged list. */
interface Pages {
  readonly cursor: string;
  /** The cursors of the pages after the first, up to the current one. */
  readonly trail: readonly string[];
  readonly setTrail: (trail: readonly string[]) => void;
}

/** Starts at the first page. */
export function usePages(): Pages {
  const [trail, setTrail] = useState<readonly string[]>([]);
  return { cursor: trail.at(-1) ?? "", trail, setTrail };
}

/**
 * Previous and Next, for the list in the same section. They hand the focus to the new page's rows.
 * They keep it on an empty page, so they are never `disabled` or removed once used.
 */
export function Pager(props: { pages: Pages; next: string | undefined }): VNode {
  const { pages, next = "" } = props;
  const { trail, setTrail } = pages;
  const [wasUsed, setUsed] = useState(false);
  const ref = useRef<HTMLDivElement>(null);
  const isLoaded = props.next !== undefined;
  useLayoutEffect(() => {
    if (!isLoaded || ref.current?.contains(document.activeElement) !== true) return;
    const section = ref.current.closest("section");
    moveFocus(section?.querySelector<HTMLElement>("table, ul"));
    section?.scrollIntoView();
  }, [isLoaded]);
  function button(name: string, isEnabled: boolean, to: readonly string[]): VNode {
    function go(): void {
      if (!isEnabled) return;
      setUsed(true);
      setTrail(to);
    }
    return (
      <button class="quiet" aria-disabled={!isEnabled} onClick={go}>
        {name}
      </button>
    );
  }
  return (
    <div class="pager" ref={ref} hidden={!wasUsed && next === ""}>
      {button("Previous", trail.length > 0, trail.slice(0, -1))}
      <span role="status">Page {trail.length + 1}</span>
      {button("Next", next !== "", [...trail, next])}
    </div>
  );
}
