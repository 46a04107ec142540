import type { ServerResponse } from "node:http";

import type { FastifyPluginCallback, FastifyReply, FastifyRequest } from "fastify";

import type { Arrival } from "../base/arrival.ts";
import { andThen, type Awaitable, isPending } from "../base/awaitable.ts";
import type { SessionClient } from "../session-client.ts";
import { type GateOptions, readRule, type Rule } from "../web/gate-options.ts";
import { headerOf, isHeaderRecord, withHeadersOf } from "../web/header-record.ts";
import {
  describeRoutedRequest,
  relayFormPost as relayRaw,
  writeHeadersInTime,
} from "../web/node-http.ts";
import { followConnection, followEventStream } from "../web/node-streams.ts";
import type { RequestSession } from "../web/request-session.ts";
import { RequestSlot } from "../web/request-slot.ts";
import { RequestStart } from "../web/request-start.ts";
import { runHandler } from "../web/session-actions.ts";
import { createGate, openVisit, refusalOf, type Visit } from "../web/session-gate.ts";

export * from "./common.ts";

declare module "fastify" {
  interface FastifyRequest {
    /** The request's session. It is available from the `preValidation` hook onwards. */
    coatcheck: RequestSession;
  }
}

type Hook = (request: FastifyRequest, reply: FastifyReply) => Promise<void>;

/**
 * The Fastify plugin that sets `request.coatcheck`. A refused request reaches Fastify's error
 * handler as a `SessionRefusal`.
 */
export interface FastifySessions extends FastifyPluginCallback {
  /**
   * Returns a hook that refuses requests whose session does not meet the rule. Without a rule, it
   * requires a logged-in user. If you register it as an `onRequest` hook, it checks the session
   * both before and after the body is read. A CSRF token must then be in the header, not in the
   * form.
   */
  require(rule?: Rule): Hook;
}

/**
 * Creates the plugin for Fastify 4 and 5. Throws an `InvalidArgumentError` for an unknown or invalid
 * option.
 */
export function coatcheck(
  sessions: SessionClient,
  options?: GateOptions<FastifyRequest>,
): FastifySessions {
  const gate = createGate(sessions, options);
  const checks = new RequestSlot<Checks>();
  const starts = new RequestSlot<RequestStart>();

  function open(request: FastifyRequest, reply: FastifyReply): Awaitable<Checks> {
    const described = describeRoutedRequest(request, request.raw, reply.raw);
    return andThen(openVisit(gate, described, starts.get(request)), (visit) => {
      // `onSend` would miss event streams, which are written directly to the raw response.
      addHeaders(visit, reply);
      followConnection(visit, request.raw, reply.raw);
      return checks.set(request, new Checks(visit));
    });
  }

  function enforce(request: FastifyRequest, reply: FastifyReply, rule?: Rule): Awaitable<void> {
    return andThen(checks.get(request) ?? open(request, reply), (opened) => {
      request.coatcheck = opened.visit.coatcheck;
      return rule === undefined ? opened.repeat() : opened.add(rule);
    });
  }

  function guard(rule: Rule): Hook {
    return async (request, reply) => {
      const enforced = enforce(request, reply, rule);
      if (isPending(enforced)) await enforced;
    };
  }

  const plugin: FastifyPluginCallback = (app, _options, done) => {
    if (!app.hasRequestDecorator("coatcheck")) app.decorateRequest("coatcheck");
    // A later `onRequest` hook may check a credential, and the sender can then delay the body.
    app.addHook("onRequest", (request, _reply, next) => {
      const start = starts.set(request, new RequestStart());
      const arrived = gate.arrivals?.arrive();
      function proceed(arrival: Arrival | undefined): void {
        start.arrival = arrival;
        start.ownCalls.run(next);
      }
      if (isPending(arrived)) arrived.then(proceed).catch(next);
      else proceed(arrived);
    });
    app.addHook("preValidation", (request, reply, next) => {
      const enforced = enforce(request, reply);
      function proceed(): void {
        runHandler(request.coatcheck, next);
      }
      if (isPending(enforced)) enforced.then(proceed, next);
      else proceed();
    });
    done();
  };

  return Object.assign(plugin, {
    require: (rule?: Rule) => guard(readRule(rule)),
    // Apply the hook to the routes of the Fastify instance that registers the plugin.
    [Symbol.for("skip-override")]: true,
    [Symbol.for("fastify.display-name")]: "coatcheck",
  });
}

/**
 * The `onRequest` hook for an identity provider's `form_post` callback. It answers a cross-origin
 * form with a page that posts the same form again from your own origin, so that the browser sends
 * its cookies. Any site can make a browser post to that route, so the handler must check the
 * provider's `state`.
 */
export function relayFormPost(
  request: FastifyRequest,
  reply: FastifyReply,
  done: () => void,
): void {
  relayRaw(request.raw, reply.raw, done);
}

/** Like `writeHeadersInTime`, but leaves Fastify's headers in their object if no cookie is set. */
function addHeaders(visit: Visit, reply: FastifyReply): void {
  const methods = reply.raw as { writeHead: (...args: unknown[]) => unknown };
  const original = methods.writeHead;
  writeHeadersInTime(visit, reply.raw);
  const general = methods.writeHead;
  function writeHead(this: ServerResponse, ...args: unknown[]): unknown {
    const [status, given] = args;
    const isPlain = args.length === 2 && isHeaderRecord(given) && !this.hasHeader("cache-control");
    const headers = isPlain ? withHeadersOf(visit, given) : undefined;
    if (headers === undefined) return general.apply(this, args);
    followEventStream(visit, this, headerOf(headers, "content-type"));
    // Later hooks can read it there.
    if ("cache-control" in headers) reply.header("cache-control", headers["cache-control"]);
    return original.call(this, status, headers);
  }
  if (general !== original) methods.writeHead = writeHead;
}

/** A request's visit, and the rules that it must satisfy. Both methods throw the refusal. */
class Checks {
  readonly visit: Visit;
  #rules: Rule[] | undefined;

  constructor(visit: Visit) {
    this.visit = visit;
  }

  add(rule: Rule): Awaitable<void> {
    return andThen(refusalOf(this.visit, rule), (refusal) => {
      if (refusal !== undefined) throw refusal;
      (this.#rules ??= []).push(rule);
    });
  }

  /** Checks earlier rules again, because a sender can delay the body past a revocation. */
  repeat(index = 0): Awaitable<void> {
    const rule = this.#rules?.[index];
    return andThen(refusalOf(this.visit, rule), (refusal) => {
      if (refusal !== undefined) throw refusal;
      return rule && this.repeat(index + 1);
    });
  }
}
