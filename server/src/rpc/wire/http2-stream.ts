/** An HTTP/2 stream, as far as it is used. */
export interface Transport {
  readonly closed: boolean;
  readonly destroyed: boolean;
  /** The connection. When it reaches its age grpc-js closes it: it takes no new streams. */
  readonly session?: object | undefined;
  close(code: number): void;
  once(event: "close", listener: () => void): void;
}

/** A layer of a call of grpc-js. Its fields are read by name: `Reflect.get` is slow for each call. */
interface Layer {
  readonly call?: Layer;
  readonly nextCall?: Layer;
  readonly stream?: Partial<Transport>;
}

/**
 * Finds the HTTP/2 stream under a call.
 *
 * grpc-js gives a server no way to reset a stream or to tell one connection from another,
 * so this looks into its private fields. Where the stream is not found, it is not reset and
 * not told that its connection has reached its age: it stays until the connection ends.
 * `test/rpc/watch-backpressure.test.ts` and `connection-age.test.ts` notice.
 */
export function transportOf(call: object): Transport | undefined {
  let layer = (call as Layer).call;
  for (let depth = 0; depth < 8 && isObject(layer); depth += 1) {
    if (isTransport(layer.stream)) return layer.stream;
    layer = layer.nextCall;
  }
  return undefined;
}

/** True if properties can be read of the value. */
export function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

function isTransport(value: Layer["stream"]): value is Transport {
  return (
    typeof value?.close === "function" &&
    typeof value.once === "function" &&
    typeof value.closed === "boolean"
  );
}
