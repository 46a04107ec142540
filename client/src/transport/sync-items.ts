import * as wire from "@coatcheck/proto";
import {
  encodeItem,
  ITEM_FIELDS,
  ITEM_STATUS_FIELD,
  type RequestFrame,
  type ResultFrame,
} from "@coatcheck/proto/internal/item-frames";

import { unusableReply } from "../base/errors.ts";
import type { SyncReply } from "../base/event.ts";
import { isSameRevision, type Revision } from "../base/revision.ts";
import { fromSyncResponse, toSyncRequest } from "./revocation-messages.ts";
import { fromItemStatus } from "./service-error.ts";
import type { SyncCall } from "./transport.ts";

/** The fields that the short form of a request leaves out. */
const OMITTED = { tenantIds: [], deploymentId: "", clientName: "", instanceId: "", sdkVersion: "" };

/** An item that succeeded, and the parts of its result that a renewal's result omits. */
interface CompletedSync extends Pick<SyncReply, "deploymentId" | "coverage"> {
  readonly call: SyncCall;
}

interface OutstandingSync {
  readonly call: SyncCall;
  /** The item that this one continues, if it is a renewal. */
  readonly previous: CompletedSync | undefined;
}

/**
 * Encodes the Syncs of one stream, in the short form if possible, and restores their complete
 * results (P-127). One item is outstanding at a time.
 */
export class SyncItems {
  #lastId = 0;
  #outstanding: OutstandingSync | undefined;
  #previous: CompletedSync | undefined;

  /** True if the last item has no result yet. */
  get isWaiting(): boolean {
    return this.#outstanding !== undefined;
  }

  /** Returns the next item. */
  request(call: SyncCall, timeoutMs: number): RequestFrame {
    const moved = this.#previous && movedSince(this.#previous, call);
    this.#outstanding = { call, previous: moved && this.#previous };
    this.#previous = undefined;
    const request = toSyncRequest(moved ? { ...call, ...OMITTED, position: moved } : call);
    return {
      id: ++this.#lastId,
      field: moved ? ITEM_FIELDS.renewal : ITEM_FIELDS.sync,
      bytes: encodeItem(wire.SyncRevocationsRequest, request),
      timeoutMs: Math.ceil(timeoutMs),
      traceparent: "",
    };
  }

  /** Returns the reply to the outstanding item. Throws its error, or if the result is not for it. */
  read({ id, field, bytes }: ResultFrame): SyncReply {
    if (this.#outstanding === undefined || id !== this.#lastId) {
      throw unusableReply(`no item with the id ${id} is outstanding`);
    }
    const { call, previous } = this.#outstanding;
    this.#outstanding = undefined;
    if (field === ITEM_STATUS_FIELD) {
      throw fromItemStatus("SyncRevocations", wire.Status.decode(bytes));
    }
    if (field !== (previous ? ITEM_FIELDS.renewal : ITEM_FIELDS.sync)) {
      throw unusableReply("the result of a Sync does not have the form of its request");
    }
    const response = wire.SyncRevocationsResponse.decode(bytes);
    const reply = fromSyncResponse(response);
    const { deploymentId, coverage } = previous ?? reply;
    this.#previous = { call, deploymentId, coverage };
    if (previous === undefined) return reply;
    const bits = response.unchangedPartitions;
    const unchanged = call.position.filter(({ partition }) => (bits & (1 << partition)) !== 0);
    return { ...reply, heads: reply.heads.concat(unchanged), deploymentId, coverage };
  }
}

/** Returns the revisions that are new in `call`, or undefined if anything else has changed. */
function movedSince(previous: CompletedSync, call: SyncCall): Revision[] | undefined {
  const before = previous.call;
  const isContinued =
    call.deploymentId === previous.deploymentId &&
    call.tenantIds === before.tenantIds &&
    before.position.length === call.position.length &&
    before.position.every(({ partition }, index) => call.position[index]?.partition === partition);
  return isContinued
    ? call.position.filter((revision, index) => !isSameRevision(revision, before.position[index]))
    : undefined;
}
