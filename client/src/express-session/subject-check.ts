import type { Reporter } from "../base/reporter.ts";
import type { Session } from "../base/session.ts";
import type { SessionStoreOptions } from "./options.ts";
import { encodeValues, type SessionValues, subjectIfKnown } from "./session-data.ts";
import { decode } from "./value-codec.ts";

/** The keys under which applications commonly store a login. */
const LOGIN_KEYS = ["user", "userId", "user_id", "userid", "username"];

type SubjectOptions = Pick<SessionStoreOptions, "subject" | "keepStoredSubject">;

/** Compares a session's subject with the user that its data names, and warns of a mismatch. */
export class SubjectCheck {
  readonly #options: SubjectOptions;
  readonly #reporter: Reporter;

  constructor(options: SubjectOptions, reporter: Reporter) {
    this.#options = options;
    this.#reporter = reporter;
  }

  /**
   * True if a session's data names a user that is not its subject, as after a change of the `subject`
   * option. A revocation of that user would have missed it, so it counts as ended.
   */
  rejects(session: Session): boolean {
    const user = this.#userIn(session.attributes);
    if (user === "" && session.subject === "") this.#warnOfMissedLogin(session.attributes);
    return user !== "" && user !== session.subject && this.#rejectsMismatch(session);
  }

  /** True if a moved session counts as ended, because its old record has another user or none. */
  rejectsRecord(session: Session, record: SessionValues): boolean {
    const user = this.#userIn(encodeValues(record));
    if (user === session.subject) return false;
    const hasUserChanged = user !== this.#userIn(session.attributes);
    return hasUserChanged || this.#rejectsMismatch(session);
  }

  /** This cannot be an error, because `subject` rightly returns nothing before a second factor. */
  #warnOfMissedLogin(values: ReadonlyMap<string, string>): void {
    const key =
      subjectIfKnown(values, { subject: "passport" }) === ""
        ? LOGIN_KEYS.find((each) => Boolean(decode(values.get(each) ?? "null")))
        : "passport.user";
    if (key === undefined) return;
    this.#reporter.warnOnce(
      "`subject` returns no user for a session that looks logged in, so revokeSubject cannot find it",
      `it has req.session.${key}. Correct the subject option, unless that login is still incomplete`,
    );
  }

  #userIn(values: ReadonlyMap<string, string>): string {
    return subjectIfKnown(values, this.#options) ?? "";
  }

  #rejectsMismatch({ subject }: Session): boolean {
    if (subject === "") {
      this.#reporter.warnOnce(
        "an anonymous session whose data names a user counts as ended",
        "revokeSubject cannot find it. Every login must give its session a subject, and every logout must remove the user keys of all applications",
      );
      return true;
    }
    if (this.#options.keepStoredSubject === true) return false;
    this.#reporter.warnOnce(
      "a session whose subject is not the user in its data counts as ended",
      "revokeSubject could miss it. If the two differ by design and every login calls regenerate, set keepStoredSubject: true",
    );
    return true;
  }
}
