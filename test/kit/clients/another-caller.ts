import { AsyncLocalStorage } from "node:async_hooks";

/**
 * Runs code outside of any request, even if a handler calls this. Its revocations are then not the
 * handler's own, like those of another request or service.
 */
export const asAnotherCaller = AsyncLocalStorage.snapshot();
