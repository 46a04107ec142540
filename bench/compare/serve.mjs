import { setTimeout as sleep } from "node:timers/promises";

/*
 * The application that is the same for all: a page that tells who you are, and a slow one that
 * counts its views in the session, as the README of express-session does. Each rival's file says
 * how a user logs in, is recognised and logs out.
 */

/** The address of the store, and the variant of the rival. */
export const [storeUrl = "", variant = ""] = process.argv.slice(2);

/** Waits for as long as a slow request works. */
export async function work(request) {
  await sleep(Number(request.query.ms));
}

/** Serves the application on a free port, and prints it. */
export function serve(app) {
  const server = app.listen(0, "127.0.0.1", () => {
    console.log(`listens on ${server.address().port}`);
  });
}
