import {
  type BatchValidateSessionsRequest,
  Status,
  type ValidateSessionRequest,
} from "@coatcheck/proto";

import type { Caller } from "../../callers/caller.js";
import { partitionOf } from "../../session/partition.js";
import type { AuditOrigin } from "../../store/commands/audit-origin.js";
import type { ValidateCommand } from "../../store/commands/validate-session.js";
import { inSteps } from "../../store/in-steps.js";
import { requireTenant } from "../admission/authorization.js";
import { enforceRules, invalidField } from "../rules/field-rules.js";
import { BATCH_RULES } from "../rules/session-rules.js";
import { type RpcError, toRpcStatus } from "../wire/status.js";
import { putVarint, varintBytes } from "../wire/varint.js";
import type { SessionEnvironment } from "./session-environment.js";
import { answerMalformed, askStore, readValidate } from "./validate-session.js";

/*
 * BatchValidateSessions answers many tokens at the cost of few script calls: the store has the
 * items of one partition share one. A batch takes one step at a time in each. Every item is
 * answered as if it were alone. An invalid item, one that asks for a revision this
 * replica has not seen, and a partition that is away fail no other items.
 */

/** An error as it is told, and its encoded `google.rpc.Status`. */
interface Failure {
  readonly rpcError: RpcError;
  readonly status: Uint8Array;
}

/** The result of one item: an encoded response, or its failure. */
type ItemResult = Buffer | Failure;

interface PendingItem {
  readonly index: number;
  readonly command: ValidateCommand;
}

/** The caller of a batch, and the ways to tell what failed. */
interface BatchContext {
  readonly caller: Caller;
  readonly callerKey: string;
  readonly origin: AuditOrigin;
  readonly explain: (error: unknown) => RpcError;
  /** Told of an item that failed before the store was asked, once for each tenant. */
  readonly onRefused: (item: ValidateSessionRequest, rpcError: RpcError) => void;
}

/** Answers up to 256 tokens with an encoded `BatchValidateSessionsResponse`. */
export async function batchValidateSessions(
  environment: SessionEnvironment,
  request: BatchValidateSessionsRequest,
  context: BatchContext,
): Promise<Buffer> {
  enforceRules(BATCH_RULES, request);
  const batch = new Batch(environment, context);
  const groups = batch.read(request.items);
  await Promise.all(
    [...groups.values()].map((items) =>
      inSteps(items, (part) => Promise.all(part.map((item) => batch.ask(item)))),
    ),
  );
  return encodeItems(batch.results);
}

class Batch {
  readonly results: ItemResult[] = [];
  readonly #environment: SessionEnvironment;
  readonly #context: BatchContext;
  /** The items of a script that failed have one error, which is logged once. */
  readonly #failures = new Map<unknown, Failure>();

  constructor(environment: SessionEnvironment, context: BatchContext) {
    this.#environment = environment;
    this.#context = context;
  }

  /** Answers the items that need no store and groups the others by partition. */
  read(items: readonly ValidateSessionRequest[]): Map<number, PendingItem[]> {
    const groups = new Map<number, PendingItem[]>();
    const refused = new Set<string>();
    items.forEach((item, index) => {
      try {
        if (item.anyTenant !== undefined) throw invalidField("any_tenant", "unset in a batch");
        requireTenant(this.#context.caller, item.tenantId);
        const command = readValidate(item);
        if (command === undefined) {
          this.results[index] = answerMalformed(this.#environment);
          return;
        }
        const partition = partitionOf(command.sessionId);
        const group = groups.get(partition) ?? [];
        group.push({ index, command });
        groups.set(partition, group);
      } catch (error) {
        const rpcError = this.#fail(index, error);
        if (!refused.has(item.tenantId)) this.#context.onRefused(item, rpcError);
        refused.add(item.tenantId);
      }
    });
    return groups;
  }

  /** Writes the result of one item. Never rejects: one that fails leaves the others as they are. */
  async ask({ index, command }: PendingItem): Promise<void> {
    try {
      this.results[index] = await askStore(this.#environment, command, this.#context);
    } catch (error) {
      this.#fail(index, error);
    }
  }

  #fail(index: number, error: unknown): RpcError {
    let failure = this.#failures.get(error);
    if (failure === undefined) {
      const rpcError = this.#context.explain(error);
      failure = { rpcError, status: Status.encode(toRpcStatus(rpcError)).finish() };
      this.#failures.set(error, failure);
    }
    this.results[index] = failure;
    return failure.rpcError;
  }
}

// Tags of BatchValidateSessionsResponse and its Item.
const ITEMS = 0x0a;
const RESPONSE = 0x0a;
const STATUS = 0x12;

function encodeItems(results: readonly ItemResult[]): Buffer {
  let size = 0;
  for (const result of results) size += fieldBytes(fieldBytes(bytesOf(result).length));
  const out = Buffer.allocUnsafe(size);
  let at = 0;
  for (const result of results) {
    const bytes = bytesOf(result);
    out[at] = ITEMS;
    at = putVarint(out, at + 1, fieldBytes(bytes.length));
    out[at] = bytes === result ? RESPONSE : STATUS;
    at = putVarint(out, at + 1, bytes.length);
    out.set(bytes, at);
    at += bytes.length;
  }
  return out;
}

function bytesOf(result: ItemResult): Uint8Array {
  return Buffer.isBuffer(result) ? result : result.status;
}

/** Computes the size of a field with its tag and its length. */
function fieldBytes(length: number): number {
  return 1 + varintBytes(length) + length;
}
