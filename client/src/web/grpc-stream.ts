import { constants, type Http2Stream } from "node:http2";

import {
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type StatusObject,
} from "@grpc/grpc-js";

import { systemClock } from "../base/clock.ts";
import { FAREWELL_MESSAGES_MAX } from "./follow-stream.ts";
import { FAREWELL_MS } from "./node-closing.ts";

/** How long a peer has to read the status of a closed call, in ms. */
const READ_MS = 1_000;

type Listener = Parameters<ServerInterceptingCallInterface["start"]>[0];
type Status = Parameters<ServerInterceptingCallInterface["sendStatus"]>[0];

/** The private members that link the layers of a grpc-js call, and those of its listener. */
interface Layer {
  readonly nextCall?: Layer;
  readonly stream?: Partial<Http2Stream>;
}
type LinkedListener = Listener & { readonly nextListener?: LinkedListener };

/** A layer of a streaming grpc-js call that can end the call against the will of handler and peer. */
export class GrpcStream extends ServerInterceptingCall {
  readonly #hasRequestStream: boolean;
  /** The handler's listener, until it has learned of the call's end. */
  #listener: Listener | undefined;
  #isInterrupted = false;
  #messagesLeft = Infinity;
  /** The handler's callbacks for the messages that the peer has not accepted yet. */
  readonly #callbacks: (() => void)[] = [];
  #unsent = 0;
  /** The call's first status. It waits for the unsent messages if the call is interrupted. */
  #status: Status | "sent" | undefined;

  constructor(call: ServerInterceptingCallInterface, hasRequestStream: boolean) {
    super(call);
    this.#hasRequestStream = hasRequestStream;
  }

  override start(listener: Listener): void {
    this.#listener = listener;
    super.start({
      onReceiveMetadata: listener.onReceiveMetadata.bind(listener),
      onReceiveMessage: (message) => {
        if (!this.#isInterrupted) listener.onReceiveMessage(message);
      },
      onReceiveHalfClose: () => {
        if (!this.#isInterrupted) listener.onReceiveHalfClose();
      },
      onCancel: this.#cancelHandler.bind(this),
    });
  }

  override sendMessage(message: unknown, callback: () => void): void {
    // Without its callback, the handler cannot end a truncated stream with OK.
    if (this.#messagesLeft === 0) return;
    this.#messagesLeft -= 1;
    this.#unsent += 1;
    if (!this.#isInterrupted) this.#callbacks.push(callback);
    super.sendMessage(message, () => {
      this.#unsent -= 1;
      this.#callbacks.shift()?.();
      this.#flushStatus();
    });
    if (this.#isInterrupted) callback();
  }

  override sendStatus(status: Status): void {
    this.#status ??= status;
    this.#flushStatus();
  }

  /** Ends the call, with `status` unless the handler has already sent its own. */
  close(status: StatusObject): void {
    this.#isInterrupted = true;
    this.#messagesLeft = 0;
    this.sendStatus(status);
    // grpc-js would notify the handler only after the peer has read everything.
    this.#cancelHandler();
    systemClock.setTimer(READ_MS, reset.bind(undefined, this as object));
  }

  /**
   * Stops the peer's messages at once, and closes the call after the handler's last ones. These and
   * its status may wait in its stream's buffer, so they pass without backpressure.
   */
  closeAfterFarewell(status: StatusObject): void {
    this.#isInterrupted = true;
    this.#messagesLeft = FAREWELL_MESSAGES_MAX;
    systemClock.setTimer(FAREWELL_MS, this.close.bind(this, status));
    for (const callback of this.#callbacks.splice(0)) callback();
  }

  /** grpc-js loses a status that arrives while an asynchronous interceptor holds a message. */
  #flushStatus(): void {
    const status = this.#status;
    if (typeof status !== "object" || (this.#isInterrupted && this.#unsent > 0)) return;
    this.#status = "sent";
    super.sendStatus(status);
  }

  #cancelHandler(): void {
    const listener = this.#listener;
    this.#listener = undefined;
    if (listener && this.#isInterrupted && this.#hasRequestStream) failRequestStream(listener);
    listener?.onCancel();
  }
}

/**
 * Destroys the handler's request stream with an error. A cancellation destroys it without one, which
 * nice-grpc takes for a complete upload. An interceptor cannot reach the stream, but a message after
 * the end fails it before it emits `end`. Later interceptors must see neither.
 */
function failRequestStream(listener: LinkedListener): void {
  if (listener.nextListener !== undefined) {
    failRequestStream(listener.nextListener);
    return;
  }
  if (!process.listeners("unhandledRejection").includes(ignoreFailedUpload))
    process.prependListener("unhandledRejection", ignoreFailedUpload);
  try {
    listener.onReceiveHalfClose();
    listener.onReceiveMessage({});
  } catch {
    // The stream does not exist yet if a later interceptor still holds the metadata.
  }
}

/**
 * Keeps a logout from crashing a process whose handler iterates its call without a `catch`. grpc-js
 * drops a handler's promise, so nothing else can handle it. Other rejections have their usual effect.
 */
function ignoreFailedUpload(reason: unknown): void {
  const { code, stack } = Object(reason) as NodeJS.ErrnoException;
  const isOwn = code === "ERR_STREAM_PUSH_AFTER_EOF" && String(stack).includes("onReceiveMessage");
  if (isOwn) return;
  // Leave first, because a later listener may also act only if it is alone, as another SDK's does.
  process.off("unhandledRejection", ignoreFailedUpload);
  if (process.listenerCount("unhandledRejection") > 0) return;
  // oxlint-disable-next-line typescript/no-floating-promises, typescript/prefer-promise-reject-errors -- Node must see it again
  Promise.reject(reason);
}

/** Resets the HTTP/2 stream if the peer has not read its end. grpc-js has no API for that. */
function reset({ nextCall, stream }: Layer): void {
  if (nextCall === undefined) stream?.close?.(constants.NGHTTP2_CANCEL);
  else reset(nextCall);
}
