import type { Request } from "express";

import { type Html, html } from "./html.ts";

/** The notices that `?done=` can select. A fixed list stops a link from injecting its own text. */
const NOTICES = new Map<unknown, string>([
  ["paid", "Thank you for your order."],
  ["reminder", "We will remind you of your cart in 30 seconds."],
  ["password", "Your password was changed, and your other devices were logged out."],
]);

/** Renders a POST form that includes the CSRF token. */
export function form(req: Request, action: string, fields: Html): Html {
  return html`<form method="post" action="${action}">
    <input type="hidden" name="_csrf" value="${req.coatcheck.csrfToken()}" />${fields}
  </form>`;
}

/** Renders an error message, or nothing if the message is empty. */
export function warning(message: string): Html | false {
  return message !== "" && html`<p class="warning" role="alert">${message}</p>`;
}

/** Renders a page with the navigation for a logged-in user or an anonymous visitor. */
export function page(req: Request, title: string, content: Html): string {
  const links =
    req.coatcheck.session === undefined
      ? html`<a href="/login">Log in</a>`
      : html`<a href="/account">Account</a>
          <a href="/devices">Devices</a>
          ${form(req, "/logout", html`<button class="quiet">Log out</button>`)}`;
  const done = NOTICES.get(req.query["done"]);
  const notice = done !== undefined && html`<p class="notice" role="status">${done}</p>`;
  return frame(title, html`${notice}${content}`, html`<nav>${links}</nav>`);
}

/** Renders an error page. It has no login link, because the user may still be logged in. */
export function problemPage(status: number, message: string, back: string): string {
  return frame(
    status === 503 ? "Back in a moment" : "That did not work",
    html`${warning(message)}
      <a class="button" href="${back}">${back === "/" ? "Back to the shop" : "Try again"}</a>`,
  );
}

function frame(title: string, content: Html, navigation = html``): string {
  return html`<!doctype html>
    <html lang="en">
      <head>
        <meta charset="utf-8" />
        <meta name="viewport" content="width=device-width, initial-scale=1" />
        <title>${title} · Coat shop</title>
        <link rel="icon" href="/coat.svg" />
        <link rel="stylesheet" href="/shop.css" />
        <script type="module" src="/shop.js"></script>
      </head>
      <body>
        <header><a class="brand" href="/">Coat shop</a>${navigation}</header>
        <main>
          <h1>${title}</h1>
          ${content}
        </main>
      </body>
    </html>`.markup;
}
