import type { Clock } from "../../../base/clock.js";
import type { Log } from "../../../base/log.js";
import { StateReport } from "../../../base/state-report.js";
import type { KeySpace } from "./keys.js";
import { replyCode } from "./redis-error.js";
import { loadScript, primariesOf, SCRIPT_NAMES, type ScriptClient } from "./scripts.js";

/*
 * Names what the user in Redis may not do, in one line: with each connection, where
 * something was denied, and again and again, so that the log also says when it is granted.
 *
 * Redis says of a command in a script only that one was denied, and not which.
 */

/** A right that the store needs. */
interface Need {
  /** The name of the right in the log. */
  readonly name: string;
  /** The command with arguments enough to be run: Redis may crash where there are too few. */
  readonly words: readonly string[];
  /** True if it is used on keys. */
  readonly isKeyed: boolean;
}

/** The way to ask, and where to tell. */
interface RightsOptions {
  readonly client: ScriptClient;
  readonly keys: KeySpace;
  readonly clock: Clock;
  readonly log: Log;
}

/** Commands of scripts that are used on no key. */
const KEYLESS: ReadonlySet<string> = new Set(["INFO", "TIME"]);

/** The rights of the user in Redis. */
export class Rights {
  readonly #options: RightsOptions;
  readonly #report: StateReport;
  #isAsking = false;
  #isDue = false;

  constructor(options: RightsOptions) {
    this.#options = options;
    this.#report = new StateReport(options.clock, ({ trouble: denied, isFirst }) => {
      if (denied !== undefined) {
        options.log.warn({ denied }, `The user in Redis may not do what is needed: ${denied}`);
      } else if (!isFirst) {
        options.log.info({}, "The user in Redis may do all that is needed");
      }
    });
  }

  /** True if the last check got no reply, or another check was requested while it ran. */
  get isDue(): boolean {
    return this.#isDue;
  }

  /** Checks which permissions are missing, and logs them if they have changed. */
  async logDenied(error: unknown): Promise<void> {
    this.#isDue = this.#isAsking;
    if (this.#isAsking) {
      return;
    }
    this.#isAsking = true;
    try {
      const denied = await this.#ask();
      this.#report.note(denied.length === 0 ? undefined : denied.join(", "));
    } catch (failure) {
      if (replyCode(failure) === undefined) {
        // `error` names one command at most, and must not replace the complete list in the log.
        this.#isDue = true;
        return;
      }
      const denied = commandIn(failure) ?? commandIn(error);
      if (denied !== undefined) this.#report.note(denied);
    } finally {
      this.#isAsking = false;
    }
  }

  /** Tells nothing from now on. */
  stop(): void {
    this.#report.stop();
  }

  async #ask(): Promise<readonly string[]> {
    const { client, keys } = this.#options;
    const asked = needsOf(keys);
    const words = JSON.stringify(asked.map((need) => need.words));
    const script = loadScript("check_rights");
    const replies = await Promise.all(
      primariesOf(client).map(async (node) => await node.eval(script, 0, words)),
    );
    return nameDenied(asked, new Set(replies.flatMap(positionsIn)));
  }
}

/** Reads the positions of what is denied; the script counts from 1. */
function positionsIn(reply: unknown): readonly number[] {
  return Array.isArray(reply) ? reply.map((position) => Number(position) - 1) : [];
}

/** Names what is denied. Where it is every command on a key, it is the keys. */
function nameDenied(asked: readonly Need[], denied: ReadonlySet<number>): readonly string[] {
  const lacking = asked.filter((_need, position) => denied.has(position));
  const keyed = asked.filter(({ isKeyed }) => isKeyed);
  const lackingKeyed = lacking.filter(({ isKeyed }) => isKeyed);
  return lackingKeyed.length < keyed.length
    ? lacking.map(({ name }) => name)
    : ["the keys", ...lacking.filter(({ isKeyed }) => !isKeyed).map(({ name }) => name)];
}

/** Lists what the store needs: the commands of its scripts, and how it loads them and listens. */
function needsOf(keys: KeySpace): readonly Need[] {
  const sources = SCRIPT_NAMES.map(loadScript).join("\n");
  const called = [...sources.matchAll(/redis\.p?call\(\s*'([A-Z]+)'/g)].flatMap(
    ([, name]) => name ?? [],
  );
  const onKeys = [...new Set(called)].filter((name) => !KEYLESS.has(name) && name !== "PUBLISH");
  const channel = keys.notificationChannel;
  return [
    ...onKeys.sort().map((name) => ({
      name,
      words: [name, ...Array<string>(4).fill(keys.head(0))],
      isKeyed: true,
    })),
    ...[...KEYLESS].map((name) => ({ name, words: [name], isKeyed: false })),
    { name: "EVAL", words: ["EVAL", "return 1", "0"], isKeyed: false },
    { name: "EVALSHA", words: ["EVALSHA", "0", "0"], isKeyed: false },
    { name: "WAIT", words: ["WAIT", "1", "1"], isKeyed: false },
    { name: "SCRIPT LOAD", words: ["SCRIPT", "LOAD", "return 1"], isKeyed: false },
    { name: `PUBLISH ${channel}`, words: ["PUBLISH", channel, "1"], isKeyed: false },
    { name: `SUBSCRIBE ${channel}`, words: ["SUBSCRIBE", channel], isKeyed: false },
  ];
}

/** Reads the command that Redis names where it denies one outright. */
function commandIn(error: unknown): string | undefined {
  const message = error instanceof Error ? error.message : "";
  return /the '([a-z|]+)' command/.exec(message)?.[1]?.toUpperCase();
}
