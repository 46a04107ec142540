import { keyDigest, partitionOf } from "../../../session/partition.ts";
import type { StatedAuthentication } from "../../../session/rules/checks.ts";
import type { IdempotentRequest, Precondition } from "../../commands/common.ts";
import type { RevocationCause, RevocationScope } from "../../commands/revoke-sessions.ts";
import { tenantDigest } from "../scripts/keys.ts";
import { ReplyList } from "../scripts/reply.ts";
import type { ScriptName } from "../scripts/script-loader.ts";
import type { ScriptRunner } from "./script-runner.ts";

/** A script that appends to the log, with its arguments. */
interface Mutation {
  readonly script: ScriptName;
  /** The action for error messages, such as "revoke a session". */
  readonly attempt: string;
  readonly partition: number;
  /** The script's keys, apart from the partition's head key, which always comes first. */
  readonly keys: readonly string[];
  /**
   * The script's `command` argument. It is sent as JSON, which omits undefined properties. The
   * partition is added.
   */
  readonly command: object;
  readonly data?: Buffer | undefined;
}

/** Runs a script that appends to the log of its partition. */
export async function mutate(runner: ScriptRunner, mutation: Mutation): Promise<ReplyList> {
  const { script, attempt, partition, keys, command, data } = mutation;
  const reply = await runner.run(script, {
    partition,
    attempt,
    keys: [runner.keys.head(partition), ...keys],
    args: [
      ...runner.logArguments,
      JSON.stringify({ partition, ...command }),
      ...(data === undefined ? [] : [data]),
    ],
  });
  return new ReplyList(reply);
}

/** Runs a script that changes one session. */
export async function mutateSession(
  runner: ScriptRunner,
  sessionId: string,
  mutation: Omit<Mutation, "partition" | "keys">,
): Promise<ReplyList> {
  const partition = partitionOf(sessionId);
  const keys = [runner.keys.session(partition, sessionId)];
  return await mutate(runner, { partition, keys, ...mutation });
}

/** Encodes the idempotency key and the digest of the arguments for a script. */
export function encodeRequest(request: IdempotentRequest | undefined): object {
  return request === undefined ? {} : { request: request.key, arguments: request.argumentsDigest };
}

/** Encodes a precondition as `lib/precondition.lua` takes it. */
export function encodePrecondition(precondition: Precondition | undefined): object {
  if (precondition === undefined) {
    return {};
  }
  const { tenantIds, subject, recoveryDigest: recovery } = precondition;
  const tenants = tenantIds?.map((id) => tenantDigest(id));
  const subjects = subject === undefined ? undefined : tenantIds?.map((id) => ownerOf(id, subject));
  return { precondition: { tenants, subjects, recovery } };
}

function ownerOf(tenantId: string, subject: string): string {
  return subject === "" ? "" : keyDigest(tenantId, subject);
}

/**
 * Encodes the authentication data (AAL, AMR and age) that validations check requirements against.
 */
export function encodeAuthentication({
  aal,
  amr,
  authenticationAgeMs,
}: StatedAuthentication): object {
  return { aal, amr: JSON.stringify(amr), auth: authenticationAgeMs };
}

/**
 * Encodes the cause of a revocation. `reasonAdmin` is left out because only the audit trail needs
 * it; see `ScriptRunner.auditArgument`.
 */
export function encodeCause({ reason, initiatingEntity, reasonUser }: RevocationCause): object {
  return { reason, entity: initiatingEntity, user: reasonUser };
}

/** Encodes a scope as `lib/scope.lua` takes it. */
export function encodeScope(scope: RevocationScope): object {
  switch (scope.kind) {
    case "subject":
      return {
        scope: "subject",
        subject: keyDigest(scope.tenantId, scope.subject),
        tenant_id: scope.tenantId,
        subject_id: scope.subject,
        except: scope.exceptSessionId,
        if_any: scope.ifAny,
      };
    case "tenant":
      return {
        scope: scope.clientId === "" ? "tenant" : "client",
        tenant: keyDigest(scope.tenantId),
        client: keyDigest(scope.tenantId, scope.clientId),
        tenant_id: scope.tenantId,
        client_id: scope.clientId,
        before: scope.createdBeforeMs,
        count: scope.countEstimate,
      };
    case "all":
      return { scope: "all" };
  }
}

/** Creates the error for a reply status that the script's header does not document. */
export function unexpectedStatus(script: ScriptName, status: string): Error {
  return new Error(
    `The Redis script ${script} returned the unknown status ${JSON.stringify(status)}`,
  );
}
