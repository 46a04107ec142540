// Follows a request's session for its handler and its adapter, with one follower at the client (P-169).

import { setImmediate } from "node:timers/promises";

import type { Session } from "../base/session.ts";
import { AttributeListener, type FollowOptions } from "../follow/attribute-listener.ts";
import type { Follow } from "../follow/followers.ts";
import { callback } from "../options/option-validators.ts";
import { readOptions } from "../options/read-options.ts";
import type { TenantSessions } from "../session-client.ts";
import type { Validation } from "../validation/validation.ts";
import type { GateRequest } from "./gate-context.ts";
import type { SessionRefusal } from "./refusal.ts";
import { endOf, onAbort } from "./request-end.ts";

/** The part of a request's state that following needs. */
interface FollowedRequest {
  readonly request: GateRequest<unknown>;
  readonly sessions: TenantSessions;
  readonly token: string | undefined;
  /** The token of the user whom the handler serves, even if that session has ended since. */
  readonly userToken: string | undefined;
  readonly hasResponded: boolean;
  refusalFor(result: Validation): SessionRefusal;
}

/** What all checks of one request share, such as those of a WebSocket's operations. */
class Connection {
  readonly followers = new Map<string | undefined, SharedFollower>();
  /** False once a rule has set `follow: false`. */
  isFollowed = true;
}

const connections = new WeakMap<object, Connection>();

function connectionOf(request: GateRequest<unknown>): Connection {
  const key = typeof request.native === "object" ? (request.native ?? request) : request;
  const connection = connections.get(key) ?? new Connection();
  connections.set(key, connection);
  return connection;
}

/** An `onAttributes` listener, which fails by throwing or by returning a promise that rejects. */
type AttributeCallback = (attributes: Session["attributes"] | undefined) => unknown;

/** One `follow` call on a request. */
interface Subscriber {
  readonly controller: AbortController;
  readonly onAttributes: AttributeCallback | undefined;
}

/** One follower at the client. It runs for as long as it has subscribers. */
class SharedFollower {
  readonly #start: (options?: FollowOptions) => Follow;
  readonly #subscribers = new Set<Subscriber>();
  #follow: Follow | undefined;

  constructor(sessions: TenantSessions, token: string | undefined) {
    this.#start = (options) => sessions.follow(token, options);
  }

  add(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
    const wantsAttributes = subscriber.onAttributes !== undefined;
    if (this.#follow !== undefined && !wantsAttributes) return;
    // A follower reports the current attributes only when it starts, so a new listener restarts it.
    this.#follow?.close();
    const onAttributes: AttributeCallback = this.#report.bind(this);
    const { signal } = (this.#follow = this.#start(wantsAttributes ? { onAttributes } : undefined));
    onAbort(signal, () => {
      const subscribers = [...this.#subscribers];
      this.#subscribers.clear();
      this.#follow = undefined;
      for (const { controller } of subscribers) controller.abort(signal.reason);
    });
  }

  remove(subscriber: Subscriber): void {
    if (!this.#subscribers.delete(subscriber) || this.#subscribers.size > 0) return;
    this.#follow?.close();
    this.#follow = undefined;
  }

  /** A listener that fails does not stop the others. The client logs the rejection. */
  #report(attributes: Session["attributes"] | undefined): Promise<unknown> {
    const calls = this.#subscribers.values().map(({ onAttributes = () => undefined }) => {
      return Promise.try(onAttributes, attributes);
    });
    return Promise.all(calls);
  }
}

/** Follows the request's token until the request ends. If it has ended, the signal is aborted. */
export function followToken(state: FollowedRequest, options: FollowOptions = {}): Follow {
  const { onAttributes } = readOptions<FollowOptions>(options, { onAttributes: callback() });
  const { request, sessions, token } = state;
  const ended = endOf(request);
  if (ended.aborted) return abortedFollow({ kind: "unavailable", reason: "cancelled" });
  const { followers } = connectionOf(request);
  const follower = followers.get(token) ?? new SharedFollower(sessions, token);
  followers.set(token, follower);
  const subscriber: Subscriber = {
    controller: new AbortController(),
    onAttributes: onAttributes && withoutRepeats(onAttributes),
  };
  function close(): void {
    ended.removeEventListener("abort", close);
    follower.remove(subscriber);
  }
  follower.add(subscriber);
  ended.addEventListener("abort", close);
  return { signal: subscriber.controller.signal, close };
}

/** Hides the report of unchanged attributes that a restart of the follower causes. */
function withoutRepeats(onAttributes: AttributeCallback): AttributeCallback {
  let result: unknown;
  const listener = new AttributeListener((attributes) => {
    result = onAttributes(attributes);
  });
  return (attributes) => {
    result = undefined;
    listener.onChecked(attributes);
    return result;
  };
}

export function abortedFollow(reason: Validation): Follow {
  return { signal: AbortSignal.abort(reason), close: () => undefined };
}

/** Records a rule's `follow` for the request's connection. */
export function setFollowed(request: GateRequest<unknown>, isFollowed: boolean): void {
  connectionOf(request).isFollowed = isFollowed;
}

/** Closes a connection when the session of its user ends, unless its route has opted out. */
export class ConnectionCloser {
  readonly #state: FollowedRequest;
  readonly #close: (refusal: SessionRefusal) => void;
  /** The user's token, which may belong to an ended session. */
  #token: string | undefined;
  #follow: Follow | undefined;
  /** The handler's latest change of its session, which may replace or revoke the token. */
  #change: Promise<void> | undefined;

  constructor(state: FollowedRequest, close: (refusal: SessionRefusal) => void) {
    this.#state = state;
    this.#close = close;
    this.update();
  }

  /** Follows the request's current user, or stops if it has none or has opted out. */
  update(): void {
    const state = this.#state;
    const token = connectionOf(state.request).isFollowed ? state.userToken : undefined;
    if (token === this.#token) return;
    this.#follow?.close();
    this.#token = token;
    const follow = (this.#follow = token === undefined ? undefined : followToken(state));
    if (follow !== undefined) onAbort(follow.signal, () => void this.#closeAfterHandler(follow));
  }

  /**
   * Lets the handler log in, rotate or log out before it responds. The event of that change can
   * arrive before its result, and must not close the connection.
   */
  awaitChange(change: Promise<unknown>): void {
    if (!this.#state.hasResponded)
      this.#change = change.then(this.update.bind(this), () => undefined);
  }

  async #closeAfterHandler(follow: Follow): Promise<void> {
    await this.#change;
    // The handler's listeners, and the promise callbacks that they cause, may send a last message.
    await setImmediate();
    const { request } = this.#state;
    if (follow !== this.#follow || endOf(request).aborted) return;
    if (connectionOf(request).isFollowed)
      this.#close(this.#state.refusalFor(follow.signal.reason as Validation));
  }
}
