import { BoundedMap } from "../base/bounded-map.js";
import { RefusalReporter, type RefusalReporterOptions } from "./refusal-reporter.js";

/** The tenants whose refusals may wait, each with a timer. One more makes the oldest report at once. */
const TENANTS_MAX = 1_024;

/** The reporters of refusals, one for each tenant that had any: a report is of one tenant. */
export class TenantRefusals {
  readonly #options: Omit<RefusalReporterOptions, "tenantId">;
  readonly #reporters = new BoundedMap<string, RefusalReporter>(TENANTS_MAX, (reporter) => {
    reporter.close().catch(() => {
      // Refusals that could not be reported were counted as dropped; nothing else can fail.
    });
  });
  #isClosed = false;

  constructor(options: Omit<RefusalReporterOptions, "tenantId">) {
    this.#options = options;
  }

  /** Returns the reporter of a session's tenant; undefined without a tenant, and once closed. */
  of(tenantId: string | undefined): RefusalReporter | undefined {
    if (tenantId === undefined) return undefined;
    const known = this.#reporters.get(tenantId);
    if (known !== undefined || this.#isClosed) return known;
    const reporter = new RefusalReporter({ ...this.#options, tenantId });
    this.#reporters.set(tenantId, reporter);
    return reporter;
  }

  /** Sends what waits, and nothing more after it. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#reporters.values()].map((reporter) => reporter.close()));
  }
}
