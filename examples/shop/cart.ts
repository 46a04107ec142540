import { type Session, SessionAuthorityError, type SessionClient } from "@coatcheck/client";
import { type Request, Router } from "express";

import { type Html, html } from "./html.ts";
import { field, Problem } from "./http.ts";
import { form, page } from "./layout.ts";

const COATS = [
  { id: "trench", name: "Trench coat", euros: 180 },
  { id: "parka", name: "Parka", euros: 140 },
  { id: "raincoat", name: "Raincoat", euros: 90 },
];

/**
 * The number of compare-and-set attempts. One concurrent update wins each attempt, so this many
 * simultaneous clicks all succeed.
 */
const ROUNDS_MAX = 8;

/** The quantity of each coat by id, stored as JSON in the session attribute `cart`. */
type Cart = Record<string, number>;

/** Creates the routes for a cart that is stored in the session, even for an anonymous visitor. */
export function cartRoutes(sessions: SessionClient): Router {
  const routes = Router();

  routes.get("/", (req, res) => res.send(shopPage(req)));

  routes.post("/cart/:id", async (req, res) => {
    const { id } = req.params;
    if (!COATS.some((coat) => coat.id === id))
      throw new Problem(404, "This coat is not in the shop.");
    const step = field(req, "change") === "remove" ? -1 : 1;
    // Create an anonymous session when a visitor first changes the cart. Browsing needs no session.
    let session = await req.coatcheck.ensureAnySession();
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const cart = cartOf(session);
      cart[id] = Math.max(0, (cart[id] ?? 0) + step);
      if (await saveCart(req, cart, session.version)) {
        res.redirect(303, "/");
        return;
      }
      session = await sessions.get(session.sessionId);
    }
    throw new Problem(409, "Your cart is being changed elsewhere. Please try again.");
  });

  return routes;
}

/**
 * Saves a cart with compare-and-set. Returns false if another request changed the session first.
 */
export async function saveCart(
  req: Request,
  cart: Cart,
  expectedVersion: number,
): Promise<boolean> {
  try {
    await req.coatcheck.update({ set: { cart: JSON.stringify(cart) }, expectedVersion });
    return true;
  } catch (error) {
    if (error instanceof SessionAuthorityError && error.reason === "version-conflict") return false;
    throw error;
  }
}

/** Reads the cart of a session. */
export function cartOf(session: Session | undefined): Cart {
  return JSON.parse(session?.attributes.get("cart") ?? "{}") as Cart;
}

/** Returns the price of a cart, in euros. */
export function totalOf(cart: Cart): number {
  return COATS.reduce((sum, { id, euros }) => sum + euros * (cart[id] ?? 0), 0);
}

/** Renders a cart, followed by `nextStep`, such as a checkout button. */
export function cartView(req: Request, cart: Cart, nextStep: Html): Html {
  if (totalOf(cart) === 0) return html`<p>Your cart is empty.</p>`;
  const lines = COATS.flatMap(({ id, name }) => {
    const count = cart[id] ?? 0;
    const remove = html`<button
      class="quiet"
      name="change"
      value="remove"
      aria-label="Remove one ${name}"
    >
      Remove one
    </button>`;
    return count === 0 ? [] : html`<li>${count} × ${name} ${form(req, `/cart/${id}`, remove)}</li>`;
  });
  return html`<ul>
      ${lines}
    </ul>
    <p><strong>Total: €${totalOf(cart)}</strong></p>
    ${nextStep}`;
}

function shopPage(req: Request): string {
  const coats = COATS.map(
    ({ id, name, euros }) =>
      html`<li>
        <img class="${id}" src="/coat.svg" alt="" width="64" height="64" />
        <div><strong>${name}</strong><small>€${euros}</small></div>
        ${form(req, `/cart/${id}`, html`<button aria-label="Add ${name}">Add</button>`)}
      </li>`,
  );
  const reminder =
    req.coatcheck.session !== undefined &&
    form(req, "/reminder", html`<button class="quiet">Remind me later</button>`);
  const checkOut = html`<a class="button" href="/checkout">Check out</a>${reminder}`;
  return page(
    req,
    "Coats",
    html`<div class="columns">
      <section>
        <h2>In stock</h2>
        <ul>
          ${coats}
        </ul>
      </section>
      <section>
        <h2>Your cart</h2>
        ${cartView(req, cartOf(req.coatcheck.anySession), checkOut)}
      </section>
    </div>`,
  );
}
