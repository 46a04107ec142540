import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";

import { describeFileError } from "../../base/files.ts";
import { type ConnectionOptions, usesTls } from "../common/credentials.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { planOf } from "./flags.ts";
import { runGhz } from "./ghz.ts";
import { createSessions, newSubjects, type Supervision, type TestTenant } from "./sessions.ts";
import { partsOf, type SeededSession, SUBJECTS_MAX, type WorkloadPart } from "./workloads.ts";

const PROTOSET = createRequire(import.meta.url).resolve("@coatcheck/proto/descriptors.binpb");
/** ghz refuses flags at once, but a valid schedule may delay its first call. */
const TRIAL_MS = 3000;

/** The authority under test, and the absolute path of the directory for its ghz files. */
export interface LoadTarget extends TestTenant {
  readonly options: ConnectionOptions;
  readonly folder: string;
}

/** The work of one ghz process: a part of a workload, sent to one address. */
export interface Job extends WorkloadPart {
  readonly address: string;
  readonly files: Readonly<Record<"config" | "data" | "metadata", string>>;
}

/** Splits an `ipv4:` or `ipv6:` target, which ghz does not understand, into its addresses. */
export function addressesOf(target: string): string[] {
  return /^ipv[46]:/.test(target) ? target.slice("ipv4:".length).split(",") : [target];
}

export function jobsOf({ options, folder }: LoadTarget, load: string): Job[] {
  return partsOf(load).flatMap((part) =>
    addressesOf(options.target).map((address, index) => {
      const base = join(folder, load, index === 0 ? part.name : `${part.name}-${index + 1}`);
      const files = {
        config: `${base}.json`,
        data: `${base}.data.json`,
        metadata: `${base}.metadata.json`,
      };
      return { ...part, address, files };
    }),
  );
}

interface SeedOptions extends Supervision {
  /** Overrides each part's number of subjects. */
  readonly subjects?: number | undefined;
  /** The flags for ghz, which may set the number of single-use sessions. */
  readonly flags?: readonly string[];
  /** The start of each subject's name. */
  readonly prefix?: string;
  /** Existing sessions to use instead of new ones. */
  readonly sessions?: readonly SeededSession[];
}

/** Creates the sessions of a load and writes its files. Returns the paths for `ghz --config`. */
export async function seedLoad(
  target: LoadTarget,
  load: string,
  seeding: SeedOptions = {},
): Promise<string[]> {
  const jobs = jobsOf(target, load);
  for (const part of partsOf(load)) {
    const shares = jobs.filter(({ name }) => name === part.name);
    const count = subjectCount(part, shares.length, seeding);
    const subjects = part.subjects === 0 ? [] : newSubjects(count, seeding.prefix);
    const owners = Array.from({ length: part.sessionsEach ?? 1 }, () => subjects).flat();
    const sessions =
      seeding.sessions ??
      (await createSessions({ ...target, policy: part.policy }, owners, seeding));
    for (const [share, job] of shares.entries()) {
      writeFiles(
        target,
        job,
        sessions.filter((_session, index) => index % shares.length === share),
      );
    }
  }
  return jobs.map(({ files }) => files.config);
}

function subjectCount(part: WorkloadPart, shares: number, seeding: SeedOptions): number {
  const { subjects, flags = [] } = seeding;
  const total = part.isSingleUse === true ? planOf(part, flags).total : undefined;
  if (total === undefined) return Math.max(shares, subjects ?? part.config.total ?? part.subjects);
  if (total * shares <= (subjects ?? SUBJECTS_MAX)) return subjects ?? total * shares;
  throw new CommandError(
    EXIT.usage,
    `${part.name} uses each session once, so the flags for ghz need ${total * shares} sessions, but --subjects allows ${subjects ?? SUBJECTS_MAX}.`,
  );
}

/** Lets ghz judge the flags, by one empty call to a socket that does not exist. */
export async function checkFlags(
  { options, folder }: LoadTarget,
  load: string,
  seeding: SeedOptions & { readonly flags: readonly string[] },
): Promise<void> {
  const config = join(folder, "trial.json");
  for (const part of seeding.flags.length === 0 ? [] : partsOf(load)) {
    subjectCount(part, addressesOf(options.target).length, seeding);
    const { flags } = planOf(part, seeding.flags, { total: 1, duration: "0s" });
    writePrivate(config, { ...part.config, protoset: PROTOSET, insecure: true, data: {} });
    const stop = AbortSignal.timeout(TRIAL_MS);
    await runGhz(config, [...flags, `unix:${config}.none`], { stop }).catch((error: unknown) => {
      const hint = "invalid schedule. A load schedule needs a --load-start above 0.";
      const message = (error as Error).message
        .replace(/panic: [^]*/, hint)
        .replace(/unexpected unix:.*/, "an argument after -- is not a flag.");
      if (!stop.aborted) throw new CommandError(EXIT.usage, message);
    });
  }
}

/** Tokens and the service key go in files, because other users can read a command line. */
function writeFiles(target: LoadTarget, job: Job, sessions: readonly SeededSession[]): void {
  const { options, connection, tenantId } = target;
  const { files } = job;
  writePrivate(files.data, job.requests(tenantId, sessions));
  writePrivate(files.metadata, connection.metadata.getMap());
  writePrivate(files.config, {
    ...job.config,
    ...(job.isSingleUse === true && { total: sessions.length }),
    host: job.address,
    insecure: !usesTls(options),
    cacert: options.ca,
    cert: options.cert,
    key: options.key,
    protoset: PROTOSET,
    "data-file": files.data,
    "metadata-file": files.metadata,
  });
}

function writePrivate(path: string, content: object): void {
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    // An existing file would keep its mode.
    rmSync(path, { force: true });
    writeFileSync(path, JSON.stringify(content, undefined, 1), { mode: 0o600, flag: "wx" });
  } catch (error) {
    throw new CommandError(EXIT.failed, `Cannot write ${path} ${describeFileError(error)}`);
  }
}
