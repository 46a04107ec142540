import type { InternalOptions } from "./authority.ts";
import { RunningAuthority } from "./running-authority.ts";

export type { Authority, AuthorityOptions } from "./authority.ts";

/** Creates and starts an authority instance. Rejects if it cannot listen on the address. */
export async function createAuthority(options: InternalOptions = {}): Promise<RunningAuthority> {
  const authority = new RunningAuthority(options);
  await authority.start(options.listen ?? { host: "127.0.0.1", port: 0 });
  return authority;
}
