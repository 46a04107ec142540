import { Status } from "@coatcheck/proto";

import { RpcError, toRpcStatus } from "../../calls/status.ts";
import { putVarint, varintBytes } from "./varint.ts";

/*
 * Encodes the responses of BatchValidateSessions and of the item streams. The result of each item
 * is already encoded, so it is copied into place.
 */

/** The result of one item: an encoded response or `google.rpc.Status`. */
export interface ItemResult {
  /** The item's id on a stream. Batch items have none. */
  readonly id?: number;
  /** The number of the item's field that holds `bytes`. */
  readonly field: number;
  readonly bytes: Uint8Array;
}

const ITEMS = 0x0a;
const ID = 0x08;
const CREDIT = 0x10;
const RETIRING = 0x18;
const LENGTH_DELIMITED = 2;

/** The fields of a batch item's `result`. */
export const BATCH_FIELDS = { response: 1, status: 2 } as const;

/** Encodes the `google.rpc.Status` of a failed item. */
export function encodeFailure(error: RpcError): Uint8Array {
  return Status.encode(toRpcStatus(error)).finish();
}

/** The largest response that every SDK version accepts. */
const BATCH_BYTES_MAX = 8 * 1024 * 1024;

const OVERFLOW: ItemResult = {
  field: BATCH_FIELDS.status,
  bytes: encodeFailure(
    new RpcError("OVERLOADED", "The batch's response is full; retry this item", {
      retryAfterMs: 1,
    }),
  ),
};

/** Encodes a `BatchValidateSessionsResponse`. If it would overflow, the last large results fail. */
export function encodeBatchResponse(results: readonly ItemResult[]): Buffer {
  let size = results.reduce((sum, result) => sum + fieldBytes(itemBytes(result)), 0);
  const fitting = results.toReversed().map((result) => {
    const isSmall = fieldBytes(itemBytes(result)) <= BATCH_BYTES_MAX / results.length;
    if (size <= BATCH_BYTES_MAX || isSmall) return result;
    size -= result.bytes.length - OVERFLOW.bytes.length;
    return OVERFLOW;
  });
  return encodeItems(fitting.reverse(), 0);
}

export function encodeStreamResponse(
  results: readonly ItemResult[],
  credit: number,
  isRetiring: boolean,
): Buffer {
  const tailBytes = 3 + varintBytes(credit);
  const out = encodeItems(results, tailBytes);
  out[out.length - tailBytes] = CREDIT;
  const at = putVarint(out, out.length - tailBytes + 1, credit);
  out[at] = RETIRING;
  out[at + 1] = isRetiring ? 1 : 0;
  return out;
}

/** Encodes the `items` field, followed by `tailBytes` that the caller must fill. */
function encodeItems(results: readonly ItemResult[], tailBytes: number): Buffer {
  let size = tailBytes;
  for (const result of results) size += fieldBytes(itemBytes(result));
  const out = Buffer.allocUnsafe(size);
  let at = 0;
  for (const result of results) {
    out[at] = ITEMS;
    at = putVarint(out, at + 1, itemBytes(result));
    if (result.id !== undefined) {
      out[at] = ID;
      at = putVarint(out, at + 1, result.id);
    }
    out[at] = (result.field << 3) | LENGTH_DELIMITED;
    at = putVarint(out, at + 1, result.bytes.length);
    out.set(result.bytes, at);
    at += result.bytes.length;
  }
  return out;
}

function itemBytes({ id, bytes }: ItemResult): number {
  return (id === undefined ? 0 : 1 + varintBytes(id)) + fieldBytes(bytes.length);
}

/** Computes the size of a field with its tag and its length. */
function fieldBytes(length: number): number {
  return 1 + varintBytes(length) + length;
}
