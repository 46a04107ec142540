import type { VNode } from "preact";
import { useEffect, useRef } from "preact/hooks";

import type { Failure, Info, Status } from "./api.js";
import { Audit } from "./audit.js";
import { Caller } from "./caller.js";
import { SessionCounts } from "./counts.js";
import { durationText } from "./format.js";
import { IncidentMode, restrictionsText } from "./incident.js";
import { Badge, FAILURE_TITLES, Loaded, Outage, Text, type ViewProps } from "./parts.js";
import { isOutage, type Query, useQuery } from "./query.js";
import { Revocations } from "./revocations.js";
import { linkTo, type Route } from "./route.js";
import { Services } from "./services.js";
import { Users } from "./users.js";

type View = readonly [id: string, title: string, lead: string, body: (props: ViewProps) => VNode];

const VIEWS = [
  [
    "users",
    "Users",
    "See where a user is logged in and why they were logged out, or log them out.",
    Users,
  ],
  [
    "revocations",
    "Revocations",
    "Revocations as they happen, newest first. Each is kept for up to an hour.",
    Revocations,
  ],
  [
    "services",
    "Services",
    "Connected services, and their lag behind the revocation log.",
    Services,
  ],
  ["counts", "Session counts", "Active sessions now, and for each day.", SessionCounts],
  ["audit", "Audit trail", "Recorded actions and their callers, newest first.", Audit],
  ["incident", "Incident mode", "Temporary restrictions for the whole deployment.", IncidentMode],
] as const satisfies readonly View[];

export function App({ route }: { route: Route }): VNode {
  // This never calls the authority. It notices a console that has stopped or restarted.
  const info = useQuery("info", {}, 2000);
  useEffect(() => {
    // Another tab has opened a launch link, and stored the new key.
    addEventListener("storage", info.refresh);
    return () => {
      removeEventListener("storage", info.refresh);
    };
  }, []);
  if (info.data) return <Shell route={route} info={info.data} />;
  return (
    <main class="alone">
      <h1>Coatcheck console</h1>
      {info.failure?.kind === "locked" ? (
        <div class="notice warn" role="alert">
          <strong>This browser needs a launch link</strong>
          <p>
            Open the latest link that <code>coatcheck console</code> printed in its terminal. Each
            link works once, and restarting the console locks every browser.
          </p>
        </div>
      ) : (
        <Loaded query={info} needs="">
          {() => undefined}
        </Loaded>
      )}
    </main>
  );
}

function Shell({ route, info }: { route: Route; info: Info }): VNode {
  const health = useQuery("health", {}, 1000);
  const outage = isOutage(health.failure) ? health.failure : undefined;
  const status = useQuery("status", {}, 2000);
  const [id, title, lead, Body]: View = VIEWS.find(([name]) => name === route.view) ?? VIEWS[0];
  const { params } = route;
  const { tenant = info.tenant } = params;
  const heading = useRef<HTMLHeadingElement>(null);
  const previousView = useRef(id);
  function focusHeading(): void {
    heading.current?.focus();
  }
  useEffect(() => {
    document.title = `${title} · Coatcheck console`;
    if (previousView.current !== id) focusHeading();
    previousView.current = id;
  }, [id]);
  return (
    <div class="shell">
      <header class="side">
        <button class="skip" onClick={focusHeading}>
          Skip to content
        </button>
        <div class="brand">
          <img src="/icon.svg" alt="" /> Coatcheck
          {info.sampleUsers.length > 0 && <Badge tone="warn">Demo</Badge>}
        </div>
        <Caller status={status} tenant={tenant} />
        <nav aria-label="Views">
          {VIEWS.map(([name, text]) => (
            <a href={linkTo(name, { tenant })} aria-current={name === id ? "page" : undefined}>
              {text}
            </a>
          ))}
        </nav>
        <Connection target={health.data?.target} outage={outage} status={status} />
      </header>
      <main>
        <Banner status={status} />
        <h1 tabIndex={-1} ref={heading}>
          {title}
        </h1>
        <p class="lead">{lead}</p>
        <Outage.Provider value={outage}>
          <Body info={info} params={params} tenant={tenant} status={status} />
        </Outage.Provider>
      </main>
    </div>
  );
}

function Connection(props: {
  target: string | undefined;
  outage: Failure | undefined;
  status: Query<Status>;
}): VNode {
  const { target, outage } = props;
  const { data, failure } = props.status;
  const isLimited = outage === undefined && failure?.kind === "denied";
  return (
    <div class="connection" role="status">
      {outage && <Badge tone="bad">{FAILURE_TITLES[outage.kind]}</Badge>}
      {isLimited && <Badge tone="warn">Limited access</Badge>}
      {isLimited && <small>This caller cannot see whether incident mode is on.</small>}
      {target !== undefined && !outage && !isLimited && <Badge tone="good">Connected</Badge>}
      {target !== undefined && (
        <small>
          <Text of={target} />
        </small>
      )}
      {data && (
        <small class="wide">
          <Text of={`Version ${data.version}, ${data.store} store`} />
        </small>
      )}
    </div>
  );
}

function Banner({ status }: { status: Query<Status> }): VNode | undefined {
  const incident = status.data?.incident;
  return (
    incident && (
      <div class="banner">
        <span role="alert">
          <strong>Incident mode {status.failure ? "was on at the last contact" : "is on"}.</strong>{" "}
          {restrictionsText(incident)}
        </span>{" "}
        {!status.failure && `It ends in ${durationText(incident.lastsMs)}.`}
      </div>
    )
  );
}
