import * as wire from "@coatcheck/proto";
import { encodeItem, ITEM_FIELDS } from "@coatcheck/proto/internal/item-frames";
import type { ClientUnaryCall } from "@grpc/grpc-js";

import { toSessionAuthorityError } from "../base/errors.ts";
import { partitionOf } from "../base/revision.ts";
import type { ValidationReply } from "../base/session.ts";
import { sliceSessionId } from "../base/token.ts";
import { activeSpans } from "../tracing/spans.ts";
import { type ItemMethod, itemMethod, UNKNOWN_PARTITION } from "./item-backlog.ts";
import { ItemQueue } from "./item-queue.ts";
import {
  fromCreateResponse,
  fromDelegateResponse,
  fromRevokeResponse,
  fromRevokeSubjectResponse,
  fromRotateResponse,
  fromUpdateResponse,
  fromValidateResponse,
  toDelegateRequest,
  toValidateRequest,
} from "./session-messages.ts";
import type { CallOptions, OutgoingValidation, Transport, ValidateCall } from "./transport.ts";
import { type CallContext, callOnce, callWithRetries, type SendArguments } from "./unary-call.ts";
import { fromOutcome } from "./wire-enums.ts";
import { fromDuration } from "./wire-values.ts";

/*
 * Turns validations, exchanges and writes into the items of their streams.
 */

type Context = CallContext<wire.SessionServiceClient>;

/**
 * How often a stream is checked for idleness, in ms. An open stream keeps the process alive, which
 * a script that only writes would notice. A client that validates has its watch stream open anyway.
 */
const VALIDATION_AGE_CHECK_MS = 2_000;
const WRITE_AGE_CHECK_MS = 100;

/** How often an exchange is a unary call, which notices a proxy's new rule, in ms. */
const PROBE_INTERVAL_MS = 60_000;
/** Failures that show that a call has reached the authority. */
const AUTHORITY_REASONS = new Set(["invalid-field", "key-unavailable", "store-unavailable"]);

const VALIDATE = itemMethod("ValidateSession", ITEM_FIELDS.validateSession);

/** A write that can be sent as an item or as a unary call. */
interface WriteMethod<Request, Response, Reply> extends ItemMethod {
  readonly request: wire.MessageFns<Request>;
  readonly response: wire.MessageFns<Response>;
  readonly send: (
    client: wire.SessionServiceClient,
    request: Request,
    ...rest: SendArguments<Response>
  ) => ClientUnaryCall;
  readonly read: (response: Response) => Reply;
}

function writeMethod<Request, Response, Reply>(
  name: string,
  field: number,
  parts: Omit<WriteMethod<Request, Response, Reply>, keyof ItemMethod>,
): WriteMethod<Request, Response, Reply> {
  return { ...itemMethod(name, field), ...parts };
}

export const METHODS = {
  create: writeMethod("CreateSession", ITEM_FIELDS.createSession, {
    request: wire.CreateSessionRequest,
    response: wire.CreateSessionResponse,
    send: (client, ...rest) => client.createSession(...rest),
    read: fromCreateResponse,
  }),
  update: writeMethod("UpdateSession", ITEM_FIELDS.updateSession, {
    request: wire.UpdateSessionRequest,
    response: wire.UpdateSessionResponse,
    send: (client, ...rest) => client.updateSession(...rest),
    read: fromUpdateResponse,
  }),
  rotate: writeMethod("RotateSession", ITEM_FIELDS.rotateSession, {
    request: wire.RotateSessionRequest,
    response: wire.RotateSessionResponse,
    send: (client, ...rest) => client.rotateSession(...rest),
    read: fromRotateResponse,
  }),
  delegate: writeMethod("DelegateSession", ITEM_FIELDS.delegateSession, {
    request: wire.DelegateSessionRequest,
    response: wire.DelegateSessionResponse,
    send: (client, ...rest) => client.delegateSession(...rest),
    read: fromDelegateResponse,
  }),
  revoke: writeMethod("RevokeSession", ITEM_FIELDS.revokeSession, {
    request: wire.RevokeSessionRequest,
    response: wire.RevokeSessionResponse,
    send: (client, ...rest) => client.revokeSession(...rest),
    read: fromRevokeResponse,
  }),
  revokeSubject: writeMethod("RevokeSubjectSessions", ITEM_FIELDS.revokeSubjectSessions, {
    request: wire.RevokeSubjectSessionsRequest,
    response: wire.RevokeSubjectSessionsResponse,
    send: (client, ...rest) => client.revokeSubjectSessions(...rest),
    read: fromRevokeSubjectResponse,
  }),
  touch: writeMethod("TouchSessions", ITEM_FIELDS.touchSessions, {
    request: wire.TouchSessionsRequest,
    response: wire.TouchSessionsResponse,
    send: (client, ...rest) => client.touchSessions(...rest),
    read: ({ outcomes, schedule }) =>
      Object.assign(outcomes.map(fromOutcome), {
        touchDueInMs: schedule?.touchDueIn.map((dueIn) => fromDuration(dueIn, 0)),
      }),
  }),
};

interface Write<Request> {
  readonly request: Request;
  /** The session that the request names, if any. */
  readonly sessionId?: string | undefined;
  readonly isLongRunning?: boolean;
}

/** Sends a write, with retries. Rejects with a `SessionAuthorityError`. */
type SendWrite = <Request, Response, Reply>(
  method: WriteMethod<Request, Response, Reply>,
  write: Write<Request>,
  options: CallOptions,
) => Promise<Reply>;

/** Returns a function that sends writes on the streams of one method, or singly without `batching`. */
export function writeStream(context: Context, name: string, batching: boolean): SendWrite {
  const method = { name, ageCheckIntervalMs: WRITE_AGE_CHECK_MS };
  const queue = new ItemQueue({ ...context, method });
  return (writeMethod, { request, sessionId, isLongRunning = false }, options) => {
    function callUnary(attempt: CallOptions, invoke = callOnce) {
      return invoke(context, attempt, {
        method: writeMethod.name,
        send: (client, ...rest) => writeMethod.send(client, request, ...rest),
        read: writeMethod.read,
      });
    }
    if (!batching || needsOwnCall(context, options)) return callUnary(options, callWithRetries);
    let bytes: Uint8Array;
    try {
      bytes = encodeItem(writeMethod.request, request);
    } catch {
      // The unary call reports this error, as one that changed nothing.
      return callUnary(options);
    }
    return queue.send(
      {
        method: writeMethod,
        request: bytes,
        partition: sessionId === undefined ? UNKNOWN_PARTITION : partitionOf(sessionId),
        deadlineMs: options.deadlineMs,
        isLongRunning,
        read: (response) => writeMethod.read(writeMethod.response.decode(response)),
        callUnary,
      },
      options.parents,
    );
  };
}

/**
 * Returns a function that sends exchanges on StreamDelegations calls. A proxy may deny
 * DelegateSession without knowing the stream, so a unary call must get through first (P-117).
 */
export function delegationStream(context: Context, batching: boolean): Transport["delegate"] {
  const streamed = writeStream(context, "StreamDelegations", batching);
  const unary = writeStream(context, "StreamDelegations", false);
  const { clock } = context.retries;
  let isAllowed: Promise<boolean> | undefined;
  let probeAtMs = 0;
  return async (call, { deadlineMs }) => {
    const write = { request: toDelegateRequest(call), sessionId: sliceSessionId(call.token) };
    const nowMs = clock.monotonicMs();
    if (isAllowed === undefined || nowMs >= probeAtMs || !batching) {
      probeAtMs = nowMs + PROBE_INTERVAL_MS;
      const probe = unary(METHODS.delegate, write, { deadlineMs });
      const hasPassed = probe.then(Boolean, (error: unknown) => {
        if (AUTHORITY_REASONS.has(toSessionAuthorityError(error).reason)) return true;
        isAllowed = undefined;
        return false;
      });
      isAllowed ??= hasPassed;
      return await probe;
    }
    const send = (await isAllowed) ? streamed : unary;
    const leftMs = nowMs + deadlineMs - clock.monotonicMs();
    if (leftMs <= 0) throw METHODS.delegate.expired;
    return {
      ...(await send(METHODS.delegate, write, { deadlineMs: leftMs })),
      isStreamed: send === streamed,
    };
  };
}

/**
 * True if a write has a signal, because the authority can be told to abandon a call but not an item.
 * Also true in a sampled trace if the client has no tracer: gRPC instrumentation, which then
 * propagates the trace, sees only calls.
 */
function needsOwnCall({ tracer }: Context, { signal }: CallOptions): boolean {
  return signal !== undefined || (tracer === undefined && activeSpans()[0]?.isRecording() === true);
}

/** Returns a function that sends cache misses on StreamValidations calls. */
export function validationStream(
  context: Context,
  validateUnary: (call: ValidateCall, options: CallOptions) => Promise<ValidationReply>,
): (outgoing: OutgoingValidation) => Promise<ValidationReply> {
  const method = { name: "StreamValidations", ageCheckIntervalMs: VALIDATION_AGE_CHECK_MS };
  const queue = new ItemQueue({ ...context, method });
  return ({ call, partition, deadlineMs, isNeeded, onSend, onLate }) => {
    let request: Uint8Array;
    try {
      request = encodeItem(wire.ValidateSessionRequest, toValidateRequest(call));
    } catch (thrown) {
      return Promise.reject(toSessionAuthorityError(thrown));
    }
    return queue.send({
      method: VALIDATE,
      request,
      partition,
      deadlineMs,
      read: (response) => fromValidateResponse(wire.ValidateSessionResponse.decode(response), call),
      callUnary: (options) => validateUnary(call, options),
      isNeeded,
      onSend,
      onLate,
    });
  };
}
