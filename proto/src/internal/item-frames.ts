// Encodes and decodes the messages of the item streams, such as StreamValidations.
//
// These messages differ only in the types of their items' requests and responses. The functions here
// leave those encoded, so one implementation serves all of them, each item has a known size,
// and an item that cannot be decoded fails alone.

import { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

import type { MessageFns, PartialMessage } from "../contract-support.ts";

/** An item of a request message. */
export interface RequestFrame {
  id: number;
  /** The number of the field that holds the request, or 0 if the item has none. */
  field: number;
  bytes: Uint8Array;
  timeoutMs: number;
  traceparent: string;
  /** The deadline in ms after the stream was opened. Only StreamIssuerWrites has this field. */
  deadlineMs?: number | undefined;
}

/** An item of a response message. A response has the same field number as its request. */
export type ResultFrame = Pick<RequestFrame, "id" | "field" | "bytes">;

/** A response message. */
export interface ResultFrames {
  items: ResultFrame[];
  credit: number;
  retiring: boolean;
}

/** For each kind of request that a stream carries, the number of its field in the stream's items. */
export const ITEM_FIELDS = {
  validateSession: 2,
  createSession: 5,
  updateSession: 6,
  rotateSession: 7,
  revokeSession: 5,
  revokeSubjectSessions: 6,
  touchSessions: 5,
  delegateSession: 5,
  sync: 5,
  renewal: 6,
} as const;

/** The number of the field that holds a failed item's `google.rpc.Status`. */
export const ITEM_STATUS_FIELD = 3;

const ITEMS_TAG = 0x0a;
const CREDIT_TAG = 0x10;
const RETIRING_TAG = 0x18;
const ID_TAG = 0x08;
const TIMEOUT_TAG = 0x18;
const TRACEPARENT_TAG = 0x22;
const DEADLINE_TAG = 0x40;

const NO_BYTES = new Uint8Array(0);

/** The longest result after which the shared writer is kept, so that its buffer stays small. */
const REUSED_BYTES_MAX = 131_072;

/** A new writer would allocate several buffers as it grows. */
let idleWriter: BinaryWriter | undefined;

/** Encodes an item's request or response. */
export function encodeItem<Message>(
  codec: Pick<MessageFns<Message>, "encode">,
  message: NoInfer<Message | PartialMessage<Message>>,
): Uint8Array {
  return finish(codec.encode(message, takeWriter()));
}

/** Encodes a request message. */
export function encodeRequestFrames(frames: readonly RequestFrame[]): Buffer {
  const writer = takeWriter();
  for (const { id, field, bytes, timeoutMs, traceparent, deadlineMs } of frames) {
    writer.uint32(ITEMS_TAG).fork().uint32(ID_TAG).uint32(id);
    writer.tag(field, WireType.LengthDelimited).bytes(bytes).uint32(TIMEOUT_TAG).uint32(timeoutMs);
    if (traceparent !== "") writer.uint32(TRACEPARENT_TAG).string(traceparent);
    if (deadlineMs !== undefined) writer.uint32(DEADLINE_TAG).uint32(deadlineMs);
    writer.join();
  }
  const { buffer, byteOffset, length } = finish(writer);
  return Buffer.from(buffer, byteOffset, length);
}

/** Decodes a request message, in which `fields` can hold a request. Throws if it is malformed. */
export function decodeRequestFrames(
  message: Uint8Array,
  fields: { has(field: number): boolean },
): RequestFrame[] {
  const reader = new BinaryReader(message);
  const frames: RequestFrame[] = [];
  while (reader.pos < reader.len) {
    const tag = reader.uint32();
    if (tag === ITEMS_TAG) frames.push(readItem(reader, fields));
    else skip(reader, tag);
  }
  return frames;
}

/** Decodes a response message, in which `fields` can hold a result. Throws if it is malformed. */
export function decodeResultFrames(
  message: Uint8Array,
  fields: { has(field: number): boolean },
): ResultFrames {
  const reader = new BinaryReader(message);
  const frames: ResultFrames = { items: [], credit: 0, retiring: false };
  while (reader.pos < reader.len) {
    const tag = reader.uint32();
    if (tag === ITEMS_TAG) frames.items.push(readItem(reader, fields));
    else if (tag === CREDIT_TAG) frames.credit = reader.uint32();
    else if (tag === RETIRING_TAG) frames.retiring = reader.bool();
    else skip(reader, tag);
  }
  return frames;
}

function readItem(reader: BinaryReader, fields: { has(field: number): boolean }): RequestFrame {
  const end = reader.uint32() + reader.pos;
  const frame: RequestFrame = { id: 0, field: 0, bytes: NO_BYTES, timeoutMs: 0, traceparent: "" };
  while (reader.pos < end) {
    const tag = reader.uint32();
    if (tag === ID_TAG) frame.id = reader.uint32();
    else if (tag === TIMEOUT_TAG) frame.timeoutMs = reader.uint32();
    else if (tag === TRACEPARENT_TAG) frame.traceparent = reader.string();
    else if (tag === DEADLINE_TAG) frame.deadlineMs = reader.uint32();
    else if (wireTypeOf(tag) === WireType.LengthDelimited && fields.has(tag >>> 3)) {
      frame.field = tag >>> 3;
      frame.bytes = reader.bytes();
    } else skip(reader, tag);
  }
  if (reader.pos > end) throw new RangeError("A field extends beyond the end of its item");
  return frame;
}

function skip(reader: BinaryReader, tag: number): void {
  reader.skip(wireTypeOf(tag), tag >>> 3);
}

function wireTypeOf(tag: number): WireType {
  // oxlint-disable-next-line typescript/no-unsafe-enum-assignment -- `skip` rejects an unknown type
  return tag & 7;
}

/** If encoding throws, the partly filled writer is never returned, and a new one replaces it. */
function takeWriter(): BinaryWriter {
  const writer = idleWriter ?? new BinaryWriter();
  idleWriter = undefined;
  return writer;
}

function finish(writer: BinaryWriter): Uint8Array {
  const bytes = writer.finish();
  if (bytes.length <= REUSED_BYTES_MAX) idleWriter = writer;
  return bytes;
}
