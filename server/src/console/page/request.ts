import type { Api, Failure } from "./api.js";

const STORED_KEY = "coatcheck-console-key";
/** Longer than the console waits for the authority. */
const TIMEOUT_MS = 45_000;

export type Result<Data> = { data: Data; failure?: never } | { data?: never; failure: Failure };

/** Holds the key if the browser blocks storage. */
let keyInMemory = "";

/** Calls an operation of the console's server. Never rejects. */
export async function request<Name extends keyof Api>(
  name: Name,
  body: Api[Name]["request"],
): Promise<Result<Api[Name]["response"]>> {
  return await post(name, readKey(), body);
}

/**
 * Removes the launch secret from the address bar, if it is there, and exchanges it for the page key.
 * The key is kept in storage, which belongs to this port alone, so reloads and new tabs work.
 */
export async function redeemLaunchSecret(): Promise<void> {
  const secret = /^#secret=(\w*)/.exec(location.hash)?.[1];
  if (secret === undefined) return;
  history.replaceState(null, "", "/");
  const { data } = await post<{ key: string }>("open", secret, {});
  if (data === undefined) return;
  try {
    localStorage.setItem(STORED_KEY, data.key);
  } catch {
    keyInMemory = data.key;
  }
}

function readKey(): string {
  try {
    return keyInMemory === "" ? (localStorage.getItem(STORED_KEY) ?? "") : keyInMemory;
  } catch {
    return "";
  }
}

async function post<Data>(name: string, secret: string, body: object): Promise<Result<Data>> {
  try {
    const response = await fetch(`/api/${name}`, {
      method: "POST",
      headers: { authorization: `Bearer ${secret}`, "content-type": "application/json" },
      body: JSON.stringify(body),
      credentials: "omit",
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    const json: unknown = await response.json();
    return response.ok ? { data: json as Data } : { failure: json as Failure };
  } catch {
    const message = "The console does not respond. Check that coatcheck console is still running";
    return { failure: { kind: "disconnected", message, uncertain: true } };
  }
}
