import { setTimeout as sleep } from "node:timers/promises";

/*
 * Every library runs the same application: a page that needs a login, and a slow page that counts
 * its views in the session, as in the README of express-session.
 */

export const [storeUrl = "", variant = ""] = process.argv.slice(2);

/** Simulates the work of a slow request. */
export async function work(request) {
  await sleep(Number(request.query.ms));
}

/** Serves the application on a free port, and prints the port. */
export function serve(app) {
  process.once("SIGTERM", () => process.exit());
  const server = app.listen(0, "127.0.0.1", () => {
    console.log(`listens on ${server.address().port}`);
  });
}
