import type { SessionClient } from "@coatcheck/client";
import { type Request, Router } from "express";

import { cartOf, cartView, saveCart, totalOf } from "./cart.ts";
import { html } from "./html.ts";
import { field, Problem } from "./http.ts";
import { form, page, warning } from "./layout.ts";
import type { Users } from "./users.ts";

/** A payment requires authentication with a second factor within the last five minutes. */
const PAYMENT = { minAal: 2, maxAuthAgeMs: 5 * 60_000 };

/** Creates the routes for checkout and for the step-up authentication that it requires. */
export function paymentRoutes(sessions: SessionClient, users: Users): Router {
  const routes = Router();

  routes.get("/checkout", async (req, res) => {
    const { sessionId } = await req.coatcheck.require(PAYMENT);
    // The cache may lag behind a change made through another shop instance, so `get` reads from the
    // authority.
    const session = await sessions.get(sessionId);
    const pay = html`<input type="hidden" name="version" value="${session.version}" /><button>
        Pay
      </button>`;
    const cart = cartView(req, cartOf(session), form(req, "/checkout", pay));
    res.send(page(req, "Check out", html`<section class="narrow">${cart}</section>`));
  });

  routes.post("/checkout", async (req, res) => {
    const { sessionId } = await req.coatcheck.require(PAYMENT);
    const session = await sessions.get(sessionId);
    // The version check ensures that the user pays for the cart that they saw, and only once after
    // a double click.
    const isAsSeen = field(req, "version") === String(session.version);
    if (
      !isAsSeen ||
      totalOf(cartOf(session)) === 0 ||
      !(await saveCart(req, {}, session.version))
    ) {
      throw new Problem(409, "Your cart has changed, or has already been paid for.");
    }
    // A real shop charges here, with the session's id and version as the idempotency key.
    res.redirect(303, "/?done=paid");
  });

  routes.post("/confirm", async (req, res) => {
    const { subject } = await req.coatcheck.require();
    if (!(await users.spendCode(subject, field(req, "code")))) {
      res.status(400).send(confirmPage(req, "The code is wrong, or has already been used."));
      return;
    }
    // Raising the assurance level issues a new token, so a stolen copy of the old token cannot pay.
    await req.coatcheck.rotate({ trigger: "reauthentication", aal: 2, amr: ["pwd", "otp"] });
    res.redirect(303, "/checkout");
  });

  return routes;
}

/** Renders the form that asks for the second factor. */
export function confirmPage(req: Request, message = ""): string {
  const fields = html`
    <p>Before you pay, enter the six digits from your authenticator app.</p>
    <label>
      One-time code
      <input
        name="code"
        inputmode="numeric"
        pattern="[0-9]{6}"
        autocomplete="one-time-code"
        required
      />
    </label>
    <button>Confirm</button>
  `;
  return page(
    req,
    "Is it really you?",
    html`<section class="narrow">${warning(message)}${form(req, "/confirm", fields)}</section>`,
  );
}
