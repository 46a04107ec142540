import { BoundedMap } from "../base/bounded-map.ts";
import { RefusalReporter, type RefusalReporterOptions } from "./refusal-reporter.ts";

/**
 * The number of tenants that can have a reporter, each with a timer. Beyond that, the oldest is
 * flushed and closed.
 */
const TENANTS_MAX = 1_024;

/** Holds one `RefusalReporter` per tenant, because each report covers a single tenant. */
export class TenantRefusals {
  readonly #options: Omit<RefusalReporterOptions, "tenantId">;
  readonly #reporters = new BoundedMap<string, RefusalReporter>(TENANTS_MAX, (reporter) => {
    reporter.close().catch(() => {
      // Only sending can fail, and `close` has already counted those rejections as dropped.
    });
  });
  #isClosed = false;

  constructor(options: Omit<RefusalReporterOptions, "tenantId">) {
    this.#options = options;
  }

  /**
   * Returns a tenant's reporter, and creates it unless the client is closed. Undefined without a
   * tenant.
   */
  of(tenantId: string | undefined): RefusalReporter | undefined {
    if (tenantId === undefined) return undefined;
    const existing = this.#reporters.get(tenantId);
    if (existing !== undefined || this.#isClosed) return existing;
    const reporter = new RefusalReporter({ ...this.#options, tenantId });
    this.#reporters.set(tenantId, reporter);
    return reporter;
  }

  /** Sends all pending reports and stops reporting. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#reporters.values()].map((reporter) => reporter.close()));
  }
}
