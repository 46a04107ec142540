import { setTimeout } from "node:timers/promises";

import type { SessionClient } from "@coatcheck/client";
import { delegationToken } from "@coatcheck/client/express";
import { Router } from "express";

import { cartOf, totalOf } from "./cart.ts";
import { Problem } from "./http.ts";

const DELAY_MS = 30_000;
const ATTEMPTS_MAX = 10;
const JOBS_MAX = 1_000;
/** The audience is the worker's caller name. The lifetime covers the delay and every retry. */
const TERMS = { audience: ["reminders"], lifetimeMs: 10 * 60_000 };

/** Queues a reminder. The job consists of a delegation token, which the shop itself refuses. */
export type QueueReminder = (token: string) => void;

/** Creates the route that queues a reminder of the cart. */
export function reminderRoutes(queue: QueueReminder): Router {
  return Router().post("/reminder", async (req, res) => {
    await req.coatcheck.require();
    queue((await delegationToken(req.coatcheck, TERMS)).reveal());
    res.redirect(303, "/?done=reminder");
  });
}

/** Creates an in-memory substitute for your job queue and its worker. */
export function createReminderQueue(
  sessions: SessionClient,
  send: (message: string) => void,
  wait = (): Promise<void> => setTimeout(DELAY_MS),
): QueueReminder {
  const jobs = new Set<string>();

  async function run(token: string): Promise<void> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      await wait();
      if ((await remind(sessions, token, send)) === "done") return;
    }
    throw new Error("The session could not be checked.");
  }

  return (token) => {
    if (jobs.has(token)) return;
    if (jobs.size >= JOBS_MAX) throw new Problem(503, "Too many reminders are waiting.");
    jobs.add(token);
    run(token)
      .finally(() => jobs.delete(token))
      .catch((error: unknown) => process.stderr.write(`Dropped a reminder. ${String(error)}\n`));
  };
}

/** The job: reminds the user of the cart as it is now, unless the session has ended. */
export async function remind(
  sessions: SessionClient,
  token: string,
  send: (message: string) => void,
): Promise<"done" | "retry"> {
  const result = await sessions.validate(token, { acceptDelegation: true });
  if (result.kind === "unavailable") return "retry";
  if (result.kind === "invalid") return "done";
  const euros = totalOf(cartOf(result.session));
  if (euros > 0) send(`${result.session.subject}, your cart has coats for €${euros}.`);
  return "done";
}
