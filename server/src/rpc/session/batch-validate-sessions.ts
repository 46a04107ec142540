import { type BatchValidateSessionsRequest, type ValidateSessionRequest } from "@coatcheck/proto";

import type { RpcError } from "../../calls/status.ts";
import type { Caller } from "../../configuration/callers/caller.ts";
import { partitionOf } from "../../session/partition.ts";
import type { AuditOrigin } from "../../store/commands/common.ts";
import { inSteps } from "../../store/steps.ts";
import { requireTenant } from "../auth/authorization.ts";
import { enforceRules, invalidField } from "../validation/field-rules.ts";
import { BATCH_RULES } from "../validation/session-rules.ts";
import {
  BATCH_FIELDS,
  encodeBatchResponse,
  encodeFailure,
  type ItemResult,
} from "../wire/item-results.ts";
import type { SessionContext } from "./session-context.ts";
import {
  malformedTokenResponse,
  type ParsedValidation,
  validateInStore,
  parseValidateRequest,
} from "./validate-session.ts";

/*
 * BatchValidateSessions validates many tokens with few Redis script calls, because the store
 * combines the items of a partition into one script. A batch runs one step at a time in each
 * partition. Each item gets the same result as a single call would. An invalid item, an item whose
 * `min_revision` has not been reached, or an unreachable partition does not fail other items.
 */

/** The result of a failed item, together with its error. */
interface Failure extends ItemResult {
  readonly rpcError: RpcError;
}

interface PendingItem {
  readonly index: number;
  readonly command: ParsedValidation;
}

/** The caller of a batch, and the callbacks that report failed items. */
interface BatchCall {
  readonly caller: Caller;
  readonly callerKey: string;
  readonly origin: AuditOrigin;
  readonly explain: (error: unknown) => RpcError;
  /** Called for an item that was rejected before the store lookup, at most once per tenant. */
  readonly onRefused: (item: ValidateSessionRequest, rpcError: RpcError) => void;
}

/** Validates up to 256 tokens and returns an encoded `BatchValidateSessionsResponse`. */
export async function batchValidateSessions(
  context: SessionContext,
  request: BatchValidateSessionsRequest,
  call: BatchCall,
): Promise<Buffer> {
  enforceRules(BATCH_RULES, request);
  const batch = new Batch(context, call);
  const groups = batch.read(request.items);
  await Promise.all(
    [...groups.values()].map((items) =>
      inSteps(items, (part) => Promise.all(part.map((item) => batch.validate(item)))),
    ),
  );
  return encodeBatchResponse(batch.results);
}

class Batch {
  readonly results: ItemResult[] = [];
  readonly #context: SessionContext;
  readonly #call: BatchCall;
  /** Items of the same failed script share one error object, so it is logged only once. */
  readonly #failures = new Map<unknown, Failure>();

  constructor(context: SessionContext, call: BatchCall) {
    this.#context = context;
    this.#call = call;
  }

  /** Resolves the items that need no store lookup and groups the others by partition. */
  read(items: readonly ValidateSessionRequest[]): Map<number, PendingItem[]> {
    const groups = new Map<number, PendingItem[]>();
    const refused = new Set<string>();
    items.forEach((item, index) => {
      try {
        if (item.anyTenant !== undefined) throw invalidField("any_tenant", "unset in a batch");
        if (item.headerAudiences.length > 0)
          throw invalidField("header_audiences", "empty in a batch");
        requireTenant(this.#call.caller, item.tenantId);
        const command = parseValidateRequest(item);
        if (command === undefined) {
          this.results[index] = {
            field: BATCH_FIELDS.response,
            bytes: malformedTokenResponse(this.#context, item),
          };
          return;
        }
        const partition = partitionOf(command.sessionId);
        const group = groups.get(partition) ?? [];
        group.push({ index, command });
        groups.set(partition, group);
      } catch (error) {
        const rpcError = this.#fail(index, error);
        if (!refused.has(item.tenantId)) this.#call.onRefused(item, rpcError);
        refused.add(item.tenantId);
      }
    });
    return groups;
  }

  /** Validates one item and stores its result. It never rejects, so other items are unaffected. */
  async validate({ index, command }: PendingItem): Promise<void> {
    try {
      const bytes = await validateInStore(this.#context, command, this.#call);
      this.results[index] = { field: BATCH_FIELDS.response, bytes };
    } catch (error) {
      this.#fail(index, error);
    }
  }

  #fail(index: number, error: unknown): RpcError {
    let failure = this.#failures.get(error);
    if (failure === undefined) {
      const rpcError = this.#call.explain(error);
      failure = { rpcError, field: BATCH_FIELDS.status, bytes: encodeFailure(rpcError) };
      this.#failures.set(error, failure);
    }
    this.results[index] = failure;
    return failure.rpcError;
  }
}
