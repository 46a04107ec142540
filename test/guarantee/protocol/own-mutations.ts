import type { OwnMutation } from "#client/cache/mutation-applier.ts";
import {
  updatesAfterCreate,
  updatesAfterRecover,
  updatesAfterRevoke,
  updatesAfterRevokeSubject,
  updatesAfterRevokeTenant,
  updatesAfterRotate,
} from "#client/mutations/cache-updates.ts";
import type {
  CreateReply,
  RecoverReply,
  RevokeReply,
  RevokeSubjectCall,
  RevokeSubjectReply,
  RotateReply,
} from "#client/transport/transport.ts";

import { session } from "../../unit/client/support/fixtures.ts";
import type { SessionTable } from "./client-messages.ts";
import type { Directive } from "./notation.ts";

/*
 * Builds the responses to the client's own mutations from `own` directives. The real client code
 * then derives their effect on the cache.
 */

const DONE = { achieved: "committed", effectiveWithinMs: 3_003 } as const;

const CAUSE = {
  reason: "user-logout",
  initiatingEntity: "user",
  reasonAdmin: "",
  reasonUser: "",
  propagation: "committed",
  requestId: "request",
} as const;

/** Parses `own revoke coat at=1`, `own rotate`, `own fail` and so on. */
export function parseOwnMutations(
  directive: Directive,
  sessions: SessionTable,
): readonly OwnMutation[] {
  const call = directive.next("the call");
  switch (call) {
    case "revoke":
      return revoke(directive, sessions);
    case "rotate":
      return rotate(directive, sessions);
    case "recover":
      return recover(directive, sessions);
    case "update":
      return update(directive, sessions);
    case "update-subject": {
      const subject = directive.next("the subject");
      return [
        {
          kind: "subject-uncertain",
          tenantId: "acme",
          subject,
          revision: directive.revision("at"),
        },
      ];
    }
    case "create":
      return updatesAfterCreate(createReply(directive, sessions));
    case "revoke-subject":
      return revokeSubject(directive, sessions);
    case "revoke-tenant":
      return revokeTenant(directive);
    case "fail":
      return fail(directive, sessions);
    default:
      throw directive.error(`there is no call ${call}`);
  }
}

/** A failed call that may or may not have been applied. */
function fail(directive: Directive, sessions: SessionTable): readonly OwnMutation[] {
  const subject = directive.option("subject");
  const tenantId = directive.option("tenant");
  if (tenantId !== undefined) return [{ kind: "tenant-uncertain", tenantId, revisions: [] }];
  return subject === undefined
    ? [{ kind: "uncertain", sessionId: sessions.find(directive.next("the session")).sessionId }]
    : [{ kind: "subject-uncertain", tenantId: "acme", subject, revision: undefined }];
}

function revoke(directive: Directive, sessions: SessionTable): readonly OwnMutation[] {
  const { sessionId } = sessions.find(directive.next("the session"));
  const revision = directive.revision("at");
  const reply: RevokeReply = {
    ...DONE,
    found: !directive.has("no-record") && revision !== undefined,
    alreadyRevoked: directive.has("already"),
    revision,
    recoveredAs: directive.names("recovered-as").map((name) => sessions.find(name).sessionId)[0],
  };
  const end = { reason: "user-logout", atMs: undefined, initiatingEntity: "user" } as const;
  return updatesAfterRevoke(sessionId, reply, { ...end, reasonUser: "" });
}

function rotate(directive: Directive, sessions: SessionTable): readonly OwnMutation[] {
  const presented = sessions.find(directive.next("the session"));
  const into = directive.option("into");
  const isReuse = directive.has("reuse");
  const reply: RotateReply = {
    outcome: isReuse ? "revoked" : "valid",
    session: isReuse ? undefined : into === undefined ? presented : sessions.find(into),
    token: "",
    recoveryToken: "",
    previousValidForMs: 0,
    revision: directive.revision("at"),
    replacedRevision: directive.revision("replaced-at"),
    ended: isReuse
      ? { reason: "token-reuse", atMs: undefined, initiatingEntity: "system", reasonUser: "" }
      : undefined,
  };
  return updatesAfterRotate(presented.sessionId, reply);
}

function recover(directive: Directive, sessions: SessionTable): readonly OwnMutation[] {
  const { sessionId } = sessions.find(directive.next("the session"));
  const created = createReply(directive, sessions);
  const reply: RecoverReply = {
    ...created,
    outcome: created.revision === undefined ? "expired-idle" : "valid",
    ended: undefined,
  };
  return updatesAfterRecover(sessionId, reply);
}

function update(directive: Directive, sessions: SessionTable): readonly OwnMutation[] {
  const { sessionId } = sessions.find(directive.next("the session"));
  const revision = directive.revision("at");
  if (revision === undefined) throw directive.error("at= is missing");
  return [{ kind: "changed", sessionId, revision }];
}

function createReply(directive: Directive, sessions: SessionTable): CreateReply {
  return {
    session: session(),
    token: "",
    recoveryToken: "",
    evicted: directive.names("evicts").map((name) => sessions.find(name).sessionId),
    revision: directive.revision("at"),
  };
}

function revokeSubject(directive: Directive, sessions: SessionTable): readonly OwnMutation[] {
  const subject = directive.next("the subject");
  const device = directive.option("device");
  const [except] = directive.names("except").map((name) => sessions.find(name).sessionId);
  const call: RevokeSubjectCall = {
    tenantId: "acme",
    subject,
    scope: scopeOf(device, except),
    ...CAUSE,
  };
  const reply: RevokeSubjectReply = {
    ...DONE,
    revokedCountEstimate: 1,
    revision: directive.revision("at"),
  };
  return updatesAfterRevokeSubject(call, reply);
}

function revokeTenant(directive: Directive): readonly OwnMutation[] {
  const revision = directive.revision("at");
  const call = {
    tenantId: "acme",
    clientId: directive.option("client") ?? "",
    createdBeforeMs: directive.has("before") ? 1 : undefined,
    dryRun: directive.has("dry-run"),
    ...CAUSE,
  };
  return updatesAfterRevokeTenant(call, { revisions: revision === undefined ? [] : [revision] });
}

function scopeOf(
  device: string | undefined,
  except: string | undefined,
): RevokeSubjectCall["scope"] {
  if (device !== undefined) return { kind: "device", deviceId: device };
  return except === undefined ? { kind: "all" } : { kind: "except", sessionId: except };
}
