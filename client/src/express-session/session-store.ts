import { EventEmitter } from "node:events";

import { argumentError } from "../base/invalid-argument.ts";
import { Reporter } from "../base/reporter.ts";
import { flag, name, withMethods } from "../options/option-validators.ts";
import { readArgument, readOptions } from "../options/read-options.ts";
import type { TenantSessions } from "../session-client.ts";
import { checkOldStore } from "./dropped-options.ts";
import { causeOf, isPermanent } from "./failures.ts";
import {
  anyStore,
  type SessionOptions,
  type SessionStoreOptions,
  subjectOption,
} from "./options.ts";
import type { SessionValues } from "./session-data.ts";
import { SessionDirectory } from "./session-directory.ts";
import { callBack } from "./session-object.ts";

/** The callback of a store's method. */
export type StoreCallback<Result = void> = (error: unknown, result?: Result) => void;

const directories = new WeakMap<object, SessionDirectory>();

/**
 * An express-session store that reads, changes and ends Coatcheck sessions by `req.sessionID`. Pass
 * it as the middleware's `store`, and to all code that used your old store. Each method takes a
 * callback or returns a promise.
 */
export class SessionStore extends EventEmitter {
  readonly #sessions: TenantSessions;

  /**
   * For a client with several tenants, pass `sessions.tenant(id)`, or use `req.sessionStore`. Throws
   * an `InvalidArgumentError` for an unknown or invalid option.
   */
  constructor(sessions: TenantSessions, options: SessionStoreOptions = {}) {
    super();
    const client = withMethods<TenantSessions>("a client from createSessionClient()", ["validate"]);
    this.#sessions = readArgument(sessions, "sessions", client);
    const storeOptions = readOptions(options, {
      oldStore: anyStore,
      clientId: name,
      allIndexed: flag,
      subject: subjectOption,
      keepStoredSubject: flag,
    });
    directories.set(this, new SessionDirectory(storeOptions));
  }

  /** Returns a live session's data, or `null`. It neither moves the session nor counts as activity. */
  get(id: string, done?: StoreCallback<SessionValues | null>): Promise<SessionValues | null> {
    return this.#run(done, null, (directory) => directory.get(this.#sessions, id));
  }

  /**
   * Changes a live session's data. It ends the session if that removes its user, or if `cookie` has
   * expired. It never creates a session or logs a user in.
   */
  set(id: string, values: SessionValues, done?: StoreCallback): Promise<void> {
    return this.#run(done, undefined, (directory) => directory.set(this.#sessions, id, values));
  }

  /** Revokes the session. Fails if a live session with this id may remain. */
  destroy(id: string, done?: StoreCallback): Promise<void> {
    return this.#run(done, undefined, (directory) => directory.destroy(this.#sessions, id));
  }

  /** `onError` is the promise's result if the callback receives an error. */
  #run<Result>(
    done: StoreCallback<Result> | undefined,
    onError: Result,
    operation: (directory: SessionDirectory) => Promise<Result>,
  ): Promise<Result> {
    const directory = directoryOf(this);
    const running = operation(directory);
    const handled = running.then(
      (result) => {
        if (done) callBack<[null, Result]>(done, null, result);
        return result;
      },
      (error: unknown) => {
        if (done) process.nextTick(done, error);
        // The caller may ignore the callback's error, or not await the promise.
        if (isPermanent(error) || !done)
          directory.reporter.warn("a call to the session store failed", causeOf(error));
        return onError;
      },
    );
    return done ? handled : running;
  }
}

/** Returns the state behind a store. */
export function directoryOf(store: SessionStore): SessionDirectory {
  return directories.get(store) ?? new SessionDirectory({});
}

/** Returns the store for a middleware, and gives it that middleware's options. */
export function storeFor(sessions: TenantSessions, options: SessionOptions): SessionStore {
  const { store: input, clientId = "", logger } = options;
  const isOwn = input instanceof SessionStore;
  if (input !== undefined && !isOwn) {
    process.emitWarning(
      "Coatcheck: code that calls your old store, such as store.destroy, does not reach new sessions. Use new SessionStore(sessions, { oldStore }) in its place",
    );
  }
  const store = isOwn ? input : new SessionStore(sessions, input && { oldStore: input });
  const directory = directoryOf(store);
  const usedClientId =
    directory.storeOptions.clientId ?? (directory.options && (directory.options.clientId ?? ""));
  if (usedClientId !== undefined && usedClientId !== clientId) {
    throw argumentError("store", "Invalid store: it is for another clientId. Create one for each");
  }
  const { oldStore } = directory.storeOptions;
  if (oldStore) checkOldStore(oldStore, options);
  directory.options = options;
  directory.reporter = new Reporter(logger);
  return store;
}

/** Returns a view of a store for one tenant. */
export function storeOfTenant(store: SessionStore, sessions: TenantSessions): SessionStore {
  const view = new SessionStore(sessions);
  directories.set(view, directoryOf(store));
  return view;
}
