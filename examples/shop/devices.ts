import type { Session, SessionClient } from "@coatcheck/client";
import { type Request, Router } from "express";

import { type Html, html } from "./html.ts";
import { Problem } from "./http.ts";
import { form, page } from "./layout.ts";

const WHY = {
  reason: "user-logout",
  initiatingEntity: "user",
  reasonUser: "You were logged out from another device.",
} as const;

/** Creates the routes on which users list and revoke their own sessions. */
export function deviceRoutes(sessions: SessionClient): Router {
  const routes = Router();

  routes.get("/devices", async (req, res) => {
    const { subject } = await req.coatcheck.require();
    res.send(devicesPage(req, await listAll(sessions, subject)));
  });

  routes.post("/devices/:sessionId/end", async (req, res) => {
    const { subject } = await req.coatcheck.require();
    // The id comes from the browser and could belong to another user. Passing `subject` makes the
    // authority treat another user's session as not found.
    const { sessionId } = req.params;
    const { found } = await sessions.revoke({ sessionId }, { ...WHY, subject });
    if (!found) throw new Problem(404, "That device was not found in your account.");
    res.redirect(303, "/devices");
  });

  routes.post("/devices/end-others", async (req, res) => {
    const { subject, sessionId } = await req.coatcheck.require();
    // Rotate the token, so that any stolen copy of this browser's cookie stops working too.
    await req.coatcheck.rotate({ trigger: "privilege-change" });
    await sessions.revokeSubject(subject, { ...WHY, exceptSessionId: sessionId });
    res.redirect(303, "/devices");
  });

  return routes;
}

/** Reads every page, because the newest sessions are on the last one. */
async function listAll(sessions: SessionClient, subject: string): Promise<Session[]> {
  const all: Session[] = [];
  let pageToken = "";
  do {
    const listed = await sessions.list(subject, { pageToken });
    all.push(...listed.sessions);
    pageToken = listed.nextPageToken ?? "";
  } while (pageToken !== "");
  return all;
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
  const end = html`<button class="quiet" aria-label="End session on ${name}">End session</button>`;
  const isThis = sessionId === req.coatcheck.session?.sessionId;
  return html`<li>
    <div><strong>${name}</strong><small>${device.ipAddress}, last seen ${seen} UTC</small></div>
    ${isThis ? html`<span class="badge">This device</span>` : form(req, `/devices/${sessionId}/end`, end)}
  </li>`;
}
