import type { FastifyPluginCallback, FastifyReply, FastifyRequest } from "fastify";

import type { ClientLike } from "../session-client.js";
import { type GateOptions, readRule, type Rule } from "../web/gate-options.js";
import {
  describeRequest,
  relayFormPost as relayRaw,
  writeHeadersInTime,
} from "../web/node-http.js";
import type { RequestSession } from "../web/request-session.js";
import { refusalOf, SessionGate, type Visit } from "../web/session-gate.js";

export * from "./common.js";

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
  sessions: ClientLike,
  options?: GateOptions<FastifyRequest>,
): FastifySessions {
  const gate = new SessionGate(sessions, options);
  const visits = new WeakMap<FastifyRequest, Visit>();
  const passedRules = new WeakMap<FastifyRequest, readonly Rule[]>();

  async function open(request: FastifyRequest, reply: FastifyReply): Promise<Visit> {
    const visit = await gate.open({
      ...describeRequest(request.raw, reply.raw),
      native: request,
      ipAddress: request.ip,
      form: () => request.body,
    });
    visits.set(request, visit);
    // `onSend` would miss event streams, which are written directly to the raw response.
    writeHeadersInTime(visit, reply.raw);
    return visit;
  }

  function guard(rule?: Rule): Hook {
    return async (request, reply) => {
      const visit = visits.get(request) ?? (await open(request, reply));
      request.coatcheck = visit.coatcheck;
      await enforce(visit, rule);
      const passed = passedRules.get(request) ?? [];
      // Recheck earlier rules after the body is read, because a sender can delay it past a
      // revocation.
      if (rule === undefined) for (const early of passed) await enforce(visit, early);
      else passedRules.set(request, [...passed, rule]);
    };
  }

  const plugin: FastifyPluginCallback = (app, _options, done) => {
    if (!app.hasRequestDecorator("coatcheck")) app.decorateRequest("coatcheck");
    app.addHook("preValidation", guard());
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

async function enforce(visit: Visit, rule?: Rule): Promise<void> {
  const refusal = await refusalOf(visit, rule);
  if (refusal !== undefined) throw refusal;
}
