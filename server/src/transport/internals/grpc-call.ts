/** The members of an HTTP/2 stream that the server uses. */
export interface CallStream {
  readonly closed: boolean;
  readonly destroyed: boolean;
  /** The connection. grpc-js closes it at its maximum age, after which it takes no new streams. */
  readonly session?: object | undefined;
  close(code: number): void;
  once(event: "close", listener: () => void): void;
}

/** A layer of a grpc-js call. Its fields are declared, as `Reflect.get` is too slow per call. */
interface Layer {
  readonly call?: Layer;
  readonly nextCall?: Layer;
  readonly stream?: Partial<CallStream>;
}

/**
 * Finds the HTTP/2 stream underneath a call.
 *
 * grpc-js has no server API to reset a stream or to identify its connection, so this reads private
 * fields. If they change and the stream is not found, a stuck stream is not reset, and a stream on
 * an aged connection is not asked to reconnect. It then stays open until the connection ends.
 * `test/api/rpc/watch-backpressure.test.ts` and `connection-age.test.ts` detect that.
 */
export function http2StreamOf(call: object): CallStream | undefined {
  let layer = (call as Layer).call;
  for (let depth = 0; depth < 8 && isObject(layer); depth += 1) {
    if (isCallStream(layer.stream)) return layer.stream;
    layer = layer.nextCall;
  }
  return undefined;
}

/** True if the value is a non-null object. */
export function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

function isCallStream(value: Layer["stream"]): value is CallStream {
  return (
    typeof value?.close === "function" &&
    typeof value.once === "function" &&
    typeof value.closed === "boolean"
  );
}
