import type { Writable } from "node:stream";

/** The native handle of a socket, pipe or terminal. Another runtime may lack any of the methods. */
export interface NativeHandle {
  readStart?(): void;
  readStop?(): void;
  setBlocking?(isBlocking: boolean): void;
}

/** Returns a stream's native handle. A file and a closed socket have none. */
export function nativeHandleOf(stream: object | undefined): NativeHandle | undefined {
  return (stream as { _handle?: NativeHandle | null } | undefined)?._handle ?? undefined;
}

/** Redirects the global console, including copies of its methods that a library has made. */
export function redirectConsole(stdout: Writable, stderr: Writable): void {
  Object.assign(console, { _stdout: stdout, _stderr: stderr });
}
