// Follows a request's session for its handler and its adapter, with one follower at the client (P-169).

import { getEventListeners } from "node:events";

import { endOfTurn } from "../base/end-of-turn.ts";
import type { Session } from "../base/session.ts";
import { AttributeListener, type FollowOptions } from "../follow/attribute-listener.ts";
import type { Follow } from "../follow/followers.ts";
import { callback } from "../options/option-validators.ts";
import { readOptions } from "../options/read-options.ts";
import type { TenantSessions } from "../session-client.ts";
import type { Validation } from "../validation/validation.ts";
import { isSocket } from "./cookie-reach.ts";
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
  /** One closer for each user's token. */
  readonly closers = new Set<ConnectionCloser>();
  /** False once a rule has set `follow: false`. */
  isFollowed = true;
  /** True once a handler that can react to the session's end has been notified of it. */
  isHandlerNotified = false;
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
  const follow = subscribe(state, state.token, onAttributes);
  const connection = connectionOf(state.request);
  onAbort(follow.signal, () => {
    // A handler that wants only the attributes has no listener beside this one.
    if (onAttributes === undefined || getEventListeners(follow.signal, "abort").length > 1)
      connection.isHandlerNotified = true;
  });
  return follow;
}

/** True if the handler has seen the session's end through a signal, and may send a last message. */
export function isHandlerNotified(request: GateRequest<unknown>): boolean {
  return connectionOf(request).isHandlerNotified;
}

function subscribe(
  { request, sessions }: FollowedRequest,
  token: string | undefined,
  onAttributes?: AttributeCallback,
): Follow {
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
  const connection = connectionOf(request);
  connection.isFollowed = isFollowed;
  for (const closer of connection.closers) closer.update();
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

  /** Starts a closer, unless an earlier check of the connection has started one for this user. */
  static start(state: FollowedRequest, close: (refusal: SessionRefusal) => void): ConnectionCloser {
    const { closers } = connectionOf(state.request);
    const closer =
      closers.values().find((known) => known.#hasCurrentUserOf(state)) ??
      new ConnectionCloser(state, close);
    closers.add(closer);
    closer.update();
    return closer;
  }

  private constructor(state: FollowedRequest, close: (refusal: SessionRefusal) => void) {
    this.#state = state;
    this.#close = close;
    this.#token = state.userToken;
  }

  /** Starts or stops following, as the route's rules require. */
  update(): void {
    if (this.#token === undefined || !connectionOf(this.#state.request).isFollowed) {
      this.#stop();
    } else if (this.#follow === undefined) {
      const follow = (this.#follow = subscribe(this.#state, this.#token));
      onAbort(follow.signal, () => {
        // oxlint-disable-next-line typescript/no-floating-promises -- `close` must not throw
        this.#closeAfterHandler(follow);
      });
    }
  }

  /**
   * Delays the closing until the handler has the result of its own change, whose event can arrive
   * first. If it logs in, rotates or logs out before its stream begins, the new token is followed.
   */
  awaitChange(change: Promise<unknown>): void {
    const state = this.#state;
    const hasBegun = state.hasResponded || isSocket(state.request);
    const onChanged = (): void => {
      if (hasBegun || this.#hasCurrentUserOf(state)) return;
      this.#stop();
      this.#token = state.userToken;
      this.update();
    };
    this.#change = change.then(onChanged, () => undefined);
  }

  #hasCurrentUserOf({ userToken }: FollowedRequest): boolean {
    // eslint-disable-next-line no-restricted-syntax -- Both tokens belong to this connection's peer
    return userToken === this.#token;
  }

  #stop(): void {
    this.#follow?.close();
    this.#follow = undefined;
  }

  async #closeAfterHandler(follow: Follow): Promise<void> {
    await this.#change;
    // The handler's listeners, and the promise callbacks that they cause, may send a last message.
    await endOfTurn();
    if (follow !== this.#follow || endOf(this.#state.request).aborted) return;
    this.#close(this.#state.refusalFor(follow.signal.reason as Validation));
  }
}
