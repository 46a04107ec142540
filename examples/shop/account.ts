import type { SessionClient } from "@coatcheck/client";
import { type Request, Router } from "express";

import { html } from "./html.ts";
import { field, Problem } from "./http.ts";
import { form, page, warning } from "./layout.ts";
import type { Users } from "./users.ts";

/** The minimum length that NIST SP 800-63B-4 allows if a password is the only factor. */
const LENGTH_MIN = 15;

const WHY = {
  reason: "credential-change",
  initiatingEntity: "user",
  reasonUser: "Your password was changed. Please log in again.",
} as const;

/** Creates the routes for the account page and for changing the password. */
export function accountRoutes(sessions: SessionClient, users: Users): Router {
  const routes = Router();

  routes.get("/account", async (req, res) => {
    const { subject } = await req.coatcheck.require();
    res.send(accountPage(req, subject));
  });

  routes.post("/account", async (req, res) => {
    const { subject, sessionId } = await req.coatcheck.require();
    if (field(req, "new").length < LENGTH_MIN) {
      res.status(400).send(accountPage(req, subject, "The new password is too short."));
      return;
    }
    if (!(await users.checkPassword(subject, field(req, "current")))) {
      res.status(400).send(accountPage(req, subject, "The current password is wrong."));
      return;
    }
    // Rotate first, so that during an outage the request fails before anything has changed. Revoke
    // last, when the old password can no longer be used to create a session.
    await req.coatcheck.rotate({ trigger: "credential-change" });
    await users.setPassword(subject, field(req, "new"));
    await sessions.revokeSubject(subject, { ...WHY, exceptSessionId: sessionId }).catch(() => {
      throw new Problem(
        503,
        "Your password was changed, but other devices may still be logged in. Please log them out under Devices.",
      );
    });
    res.redirect(303, "/account?done=password");
  });

  return routes;
}

function accountPage(req: Request, subject: string, message = ""): string {
  const fields = html`
    <input hidden autocomplete="username" value="${subject}" />
    <label>
      Current password
      <input name="current" type="password" autocomplete="current-password" required />
    </label>
    <label>
      New password <small>At least ${LENGTH_MIN} characters</small>
      <input
        name="new"
        type="password"
        minlength="${LENGTH_MIN}"
        autocomplete="new-password"
        required
      />
    </label>
    <button>Change password</button>
  `;
  return page(
    req,
    `Hello, ${subject}`,
    html`<div class="columns">
      <section>
        <h2>Live feed</h2>
        <p>If you log out in another tab, this feed stops.</p>
        <p id="feed-state" role="status">Connecting…</p>
        <p id="feed"></p>
      </section>
      <section>
        <h2>Password</h2>
        ${warning(message)}${form(req, "/account", fields)}
      </section>
    </div>`,
  );
}
