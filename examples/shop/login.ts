import Bowser from "bowser";
import { type Request, Router } from "express";

import { html } from "./html.ts";
import { field, ownPage } from "./http.ts";
import { form, page, warning } from "./layout.ts";
import type { Users } from "./users.ts";

/** Creates the login and logout routes. */
export function loginRoutes(users: Users): Router {
  const routes = Router();

  routes.get("/login", (req, res) => res.send(loginPage(req, "/")));

  routes.post("/login", async (req, res) => {
    const subject = field(req, "name");
    const next = ownPage(field(req, "next"));
    if (!(await users.checkPassword(subject, field(req, "password")))) {
      res.status(400).send(loginPage(req, next, "The name or the password is wrong."));
      return;
    }
    // `login` carries the cart over to a new session, and invalidates the visitor's anonymous
    // token.
    await req.coatcheck.login({ subject, aal: 1, amr: ["pwd"], device: { name: deviceName(req) } });
    res.redirect(303, next);
  });

  routes.post("/logout", async (req, res) => {
    await req.coatcheck.logout();
    res.redirect(303, "/");
  });

  return routes;
}

function deviceName(req: Request): string {
  // Truncate the header, because the parser's regular expressions are slow on long strings.
  const userAgent = req.get("user-agent")?.slice(0, 256) ?? "";
  if (userAgent === "") return "";
  const { browser, os } = Bowser.parse(userAgent);
  return [browser.name, os.name].filter(Boolean).join(" on ");
}

/** Renders the login form. A successful login redirects to `next`. */
export function loginPage(req: Request, next: string, message = ""): string {
  const fields = html`
    <input type="hidden" name="next" value="${next}" />
    <label>
      Name
      <input
        name="name"
        value="${field(req, "name")}"
        autocomplete="username"
        autocapitalize="none"
        required
      />
    </label>
    <label>
      Password <input name="password" type="password" autocomplete="current-password" required />
    </label>
    <button>Log in</button>
  `;
  return page(
    req,
    "Log in",
    html`<section class="narrow">${warning(message)}${form(req, "/login", fields)}</section>`,
  );
}
