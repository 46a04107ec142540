import type { Session, SessionClient } from "@coatcheck/client";
import { type Request, Router } from "express";

import { type Html, html } from "./html.js";
import { Problem } from "./http.js";
import { form, page } from "./layout.js";

const WHY = {
  reason: "user-logout",
  initiatingEntity: "user",
  reasonUser: "You were logged out from another device.",
} as const;

/** Makes the routes where users see and end their own sessions. */
export function deviceRoutes(sessions: SessionClient): Router {
  const routes = Router();

  routes.get("/devices", async (req, res) => {
    const { subject } = await req.coatcheck.require();
    // One page has them all: the default policy allows a user three sessions.
    const { sessions: own } = await sessions.list(subject);
    res.send(devicesPage(req, own));
  });

  routes.post("/devices/:sessionId/end", async (req, res) => {
    const { subject } = await req.coatcheck.require();
    // The id comes from the browser and may be anybody's. With `subject`, a stranger's is not found.
    const { sessionId } = req.params;
    const { found } = await sessions.revoke({ sessionId }, { ...WHY, subject });
    if (!found) throw new Problem(404, "You have no such device.");
    res.redirect(303, "/devices");
  });

  routes.post("/devices/end-others", async (req, res) => {
    const { subject, sessionId } = await req.coatcheck.require();
    // A copy of this browser's cookie is elsewhere too. A new token ends it.
    await req.coatcheck.rotate({ trigger: "privilege-change" });
    await sessions.revokeSubject(subject, { ...WHY, exceptSessionId: sessionId });
    res.redirect(303, "/devices");
  });

  return routes;
}

function devicesPage(req: Request, own: readonly Session[]): string {
  const content = html`<section>
    <ul>
      ${own.map((session) => deviceView(req, session))}
    </ul>
    ${form(req, "/devices/end-others", html`<button>Log out everywhere but here</button>`)}
  </section>`;
  return page(req, "My devices", content);
}

function deviceView(req: Request, { sessionId, device, lastSeenAtMs }: Session): Html {
  const name = device.name === "" ? "Unknown device" : device.name;
  const seen = new Date(lastSeenAtMs).toLocaleString("en-GB", {
    dateStyle: "medium",
    timeStyle: "short",
    timeZone: "UTC",
  });
  const end = html`<button class="quiet" aria-label="Log out ${name}">Log out</button>`;
  const isThis = sessionId === req.coatcheck.session?.sessionId;
  return html`<li>
    <div><strong>${name}</strong><small>${device.ipAddress}, last seen ${seen} UTC</small></div>
    ${isThis ? html`<span class="badge">This device</span>` : form(req, `/devices/${sessionId}/end`, end)}
  </li>`;
}
