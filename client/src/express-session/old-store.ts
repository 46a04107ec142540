import { promisify } from "node:util";

import type { Request } from "express";

import { orUnavailable, type VisitState } from "../web/visit-state.js";
import type { OldStore, SessionOptions } from "./options.js";
import {
  decodeSettings,
  encodeValues,
  idleTimeoutOf,
  POLICY,
  type SessionValues,
  subjectOf,
  toAttributes,
  toDraft,
} from "./session-data.js";

/*
 * Moves sessions out of express-session's store, each at its next request. The old cookie and the
 * old record stay, so instances that still run express-session keep the user logged in.
 */

/**
 * Imports the session of the request's old cookie, unless the request has a session that takes
 * precedence. Returns true if the request should now be checked again without its token.
 */
export async function moveSession(
  state: VisitState<Request>,
  store: OldStore,
  options: SessionOptions,
): Promise<boolean> {
  if (state.session !== undefined) await followOldRecord(state, store, options);
  const { session, validation, parts, binding } = state;
  const { clientId = "" } = parts.options;
  const isLive = validation.kind === "invalid" && ["rotated", "binding-mismatch"].includes(validation.outcome);
  if (isLive || (session?.subject ?? "") !== "" || state.cookies === undefined) return false;
  const id = state.readOldCookie();
  if (id === undefined || id === session?.attributes.get("id")) return false;
  const record = await readOld(store, id);
  if (record === undefined) return false;

  const draft = toDraft(record, id);
  const subject = subjectOf(draft.values, options);
  if (session !== undefined && subject === "") return false;
  const { deviceId = null, ...device } = binding;
  const outcome = await orUnavailable(
    state.sessions.importSession(id, {
      ...(subject === "" ? { anonymous: true } : { subject }),
      policy: options.policy ?? POLICY,
      clientId,
      device: { id: deviceId, ...device },
      idleTimeoutMs: idleTimeoutOf(draft.maxAge),
      attributes: toAttributes(draft, { moved: true }),
    }),
  );
  return outcome === "imported" || outcome === "present";
}

/** Deletes a moved session from the old store. */
export async function destroyOld(store: OldStore, id: string): Promise<void> {
  await promisify(store.destroy.bind(store))(id);
}

/** Keeps a moved session's old record alive, or ends the session if an old instance logged it out. */
async function followOldRecord(
  state: VisitState<Request>,
  store: OldStore,
  options: SessionOptions,
): Promise<void> {
  const { session, sessions, token = "", parts } = state;
  const id = session?.attributes.get("id");
  const settings = decodeSettings(session?.attributes);
  if (id === undefined || settings?.moved !== true) return;
  const record = await readOld(store, id);
  if (record === undefined || subjectOf(encodeValues(record), options) !== session?.subject) {
    const why = { reason: "user-logout", initiatingEntity: "user" } as const;
    await orUnavailable(sessions.revoke({ token }, why));
    state.validation = { kind: "invalid", outcome: "revoked" };
  } else if (store.touch !== undefined) {
    const { maxAge } = settings;
    const expires = maxAge === null ? null : new Date(parts.clock.wallMs() + maxAge);
    const cookie = { ...(record["cookie"] as object), originalMaxAge: maxAge, maxAge, expires };
    await promisify(store.touch.bind(store))(id, { ...record, cookie } as never);
  }
}

async function readOld(store: OldStore, id: string): Promise<SessionValues | undefined> {
  try {
    return (await promisify(store.get.bind(store))(id)) ?? undefined;
  } catch (error) {
    // File-based stores report a missing session in this way.
    if (Reflect.get(Object(error) as object, "code") === "ENOENT") return undefined;
    throw error;
  }
}
