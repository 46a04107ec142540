import type { ProviderIndexCommand, ProviderIndexResult } from "../commands/index-provider.js";
import type { RedisLink } from "./connection/redis-link.js";
import { ReplyList } from "./scripts/reply.js";

/** Runs one step on a provider index. */
export async function indexProvider(
  link: RedisLink,
  command: ProviderIndexCommand,
): Promise<ProviderIndexResult> {
  const { partition } = command;
  const reply = new ReplyList(
    await link.run("index_provider", {
      partition,
      attempt: "read or change the index of provider logins",
      keys: [link.keys.head(partition)],
      args: [JSON.stringify(command)],
    }),
  );
  return {
    isLoggedOut: reply.number(0) === 1,
    size: reply.number(1),
    sessionIds: Array.from({ length: reply.length - 2 }, (_, index) => reply.text(index + 2)),
  };
}
