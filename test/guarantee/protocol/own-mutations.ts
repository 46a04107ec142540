import type { OwnMutation } from "#client/cache/mutation-applier.js";
import {
  afterCreate,
  afterRecover,
  afterRevoke,
  afterRevokeSubject,
  afterRevokeTenant,
  afterRotate,
} from "#client/mutations/cache-updates.js";
import type {
  CreateReply,
  RecoverReply,
  RevokeReply,
  RevokeSubjectCall,
  RevokeSubjectReply,
  RotateReply,
} from "#client/transport/transport.js";

import { session } from "../../unit/client/support/fixtures.js";
import type { Cast } from "./client-messages.js";
import type { Words } from "./notation.js";

/*
 * Reads the client's own calls in a page, as the answers that they got. The shipped
 * client says what such an answer means to its memory.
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

/** Reads the answer to an own call: `own revoke coat at=1`, `own rotate`, `own fail`, … */
export function parseOwnMutations(words: Words, cast: Cast): readonly OwnMutation[] {
  const call = words.next("the call");
  switch (call) {
    case "revoke":
      return revoke(words, cast);
    case "rotate":
      return rotate(words, cast);
    case "recover":
      return recover(words, cast);
    case "update":
      return update(words, cast);
    case "create":
      return afterCreate(createReply(words, cast));
    case "revoke-subject":
      return revokeSubject(words, cast);
    case "revoke-tenant":
      return revokeTenant(words);
    case "fail":
      return fail(words, cast);
    default:
      throw words.error(`there is no call ${call}`);
  }
}

/** Nobody knows whether the call was applied. */
function fail(words: Words, cast: Cast): readonly OwnMutation[] {
  const subject = words.option("subject");
  const tenantId = words.option("tenant");
  if (tenantId !== undefined) return [{ kind: "tenant-uncertain", tenantId, revisions: [] }];
  return subject === undefined
    ? [{ kind: "uncertain", sessionId: cast.find(words.next("the session")).sessionId }]
    : [{ kind: "subject-uncertain", tenantId: "acme", subject, revision: undefined }];
}

function revoke(words: Words, cast: Cast): readonly OwnMutation[] {
  const { sessionId } = cast.find(words.next("the session"));
  const revision = words.revision("at");
  const reply: RevokeReply = {
    ...DONE,
    found: !words.has("no-record") && revision !== undefined,
    alreadyRevoked: words.has("already"),
    revision,
    recoveredAs: words.names("recovered-as").map((name) => cast.find(name).sessionId)[0],
  };
  const end = { reason: "user-logout", atMs: undefined, initiatingEntity: "user" } as const;
  return afterRevoke(sessionId, reply, { ...end, reasonUser: "" });
}

function rotate(words: Words, cast: Cast): readonly OwnMutation[] {
  const presented = cast.find(words.next("the session"));
  const into = words.option("into");
  const isReuse = words.has("reuse");
  const reply: RotateReply = {
    outcome: isReuse ? "revoked" : "valid",
    session: isReuse ? undefined : into === undefined ? presented : cast.find(into),
    token: "",
    recoveryToken: "",
    previousValidForMs: 0,
    revision: words.revision("at"),
    replacedRevision: words.revision("replaced-at"),
    ended: isReuse
      ? { reason: "token-reuse", atMs: undefined, initiatingEntity: "system", reasonUser: "" }
      : undefined,
  };
  return afterRotate(presented.sessionId, reply);
}

function recover(words: Words, cast: Cast): readonly OwnMutation[] {
  const { sessionId } = cast.find(words.next("the session"));
  const created = createReply(words, cast);
  const reply: RecoverReply = {
    ...created,
    outcome: created.revision === undefined ? "expired-idle" : "valid",
    ended: undefined,
  };
  return afterRecover(sessionId, reply);
}

function update(words: Words, cast: Cast): readonly OwnMutation[] {
  const { sessionId } = cast.find(words.next("the session"));
  const revision = words.revision("at");
  if (revision === undefined) throw words.error("at= is missing");
  return [{ kind: "changed", sessionId, revision }];
}

function createReply(words: Words, cast: Cast): CreateReply {
  return {
    session: session(),
    token: "",
    recoveryToken: "",
    evicted: words.names("evicts").map((name) => cast.find(name).sessionId),
    revision: words.revision("at"),
  };
}

function revokeSubject(words: Words, cast: Cast): readonly OwnMutation[] {
  const subject = words.next("the subject");
  const device = words.option("device");
  const [except] = words.names("except").map((name) => cast.find(name).sessionId);
  const call: RevokeSubjectCall = {
    tenantId: "acme",
    subject,
    scope: scopeOf(device, except),
    ...CAUSE,
  };
  const reply: RevokeSubjectReply = {
    ...DONE,
    revokedCountEstimate: 1,
    revision: words.revision("at"),
  };
  return afterRevokeSubject(call, reply);
}

function revokeTenant(words: Words): readonly OwnMutation[] {
  const revision = words.revision("at");
  const call = {
    tenantId: "acme",
    clientId: words.option("client") ?? "",
    createdBeforeMs: words.has("before") ? 1 : undefined,
    dryRun: words.has("dry-run"),
    ...CAUSE,
  };
  return afterRevokeTenant(call, { revisions: revision === undefined ? [] : [revision] });
}

function scopeOf(
  device: string | undefined,
  except: string | undefined,
): RevokeSubjectCall["scope"] {
  if (device !== undefined) return { kind: "device", deviceId: device };
  return except === undefined ? { kind: "all" } : { kind: "except", sessionId: except };
}
