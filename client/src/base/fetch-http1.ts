/** The part of undici's dispatcher that Node's `fetch` calls. */
interface Dispatcher {
  readonly dispatch: (request: object, handler: unknown) => boolean;
}

/** Holds the dispatcher of Node's `fetch`, with the application's proxy and TLS settings. */
const GLOBAL_DISPATCHER = Symbol.for("undici.globalDispatcher.2");

/**
 * Like `fetch`, but over HTTP/1.1, where a request that times out also closes its connection.
 *
 * Over HTTP/2, Node's `fetch` cancels only the stream. It reuses a connection that has gone silent
 * until a ping fails, after up to two minutes. A pause is no cure, because the whole process shares
 * that connection, so other requests keep it from its idle timeout.
 */
export async function fetchHttp1(url: string, init: RequestInit): Promise<Response> {
  // Node creates its dispatcher at the first use of a class of the Fetch API.
  const headers = new Headers(init.headers);
  const shared = Reflect.get(globalThis, GLOBAL_DISPATCHER) as Dispatcher | undefined;
  // Other runtimes have no such dispatcher.
  if (shared === undefined) return await fetch(url, init);
  const dispatcher: Dispatcher = {
    dispatch: (request, handler) => shared.dispatch({ ...request, allowH2: false }, handler),
  };
  // The type of `dispatcher` is undici's whole class, of which `fetch` needs only this method.
  const options: object = { ...init, headers, dispatcher };
  return await fetch(url, options);
}
