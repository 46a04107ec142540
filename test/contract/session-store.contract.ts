import { describe } from "vitest";

import type { ContractOptions, CreateHarness } from "../../fixtures/store-harness.js";
import { describeExpiries } from "./facts/audit-expiries.js";
import { describeAuditExport } from "./facts/audit-export.js";
import { describeAuditShares } from "./facts/audit-shares.js";
import { describeAudit } from "./facts/audit.js";
import { describeClock } from "./facts/clock.js";
import { describeCreate } from "./facts/create-session.js";
import { describeDeviceLimit } from "./facts/device-limit.js";
import { describeArchive } from "./facts/export-archive.js";
import { describeFind } from "./facts/find-sessions.js";
import { describeFollow } from "./facts/follow-session.js";
import { describeHasRequest } from "./facts/has-request.js";
import { describeTickets } from "./facts/keep-ticket.js";
import { describeLargeIndex } from "./facts/large-index.js";
import { describeList } from "./facts/list-sessions.js";
import { describeMeasure } from "./facts/measure-partition.js";
import { describeModel } from "./facts/model.js";
import { describeRead } from "./facts/read-session.js";
import { describeStatistics } from "./facts/read-statistics.js";
import { describeReap } from "./facts/reap-sessions.js";
import { describeRecover } from "./facts/recover-session.js";
import { describeReplace } from "./facts/replace-session.js";
import { describeRevokeDevice } from "./facts/revoke-device.js";
import { describeRevokeScope } from "./facts/revoke-scope.js";
import { describeRevoke } from "./facts/revoke-session.js";
import { describeRewrite } from "./facts/rewrite-session.js";
import { describeRotate } from "./facts/rotate-session.js";
import { describeIncident } from "./facts/set-incident.js";
import { describeSettle } from "./facts/settle-sessions.js";
import { describeShippedPolicies } from "./facts/shipped-policies.js";
import { describeTenantCap } from "./facts/tenant-cap.js";
import { describeTenants } from "./facts/tenants.js";
import { describeTouch } from "./facts/touch-sessions.js";
import { describeUpdate } from "./facts/update-session.js";
import { describeValidate } from "./facts/validate-session.js";
import { factsOf } from "./world.js";

/** Tests the facts of every session store. */
export function describeSessionStore(
  name: string,
  createHarness: CreateHarness,
  options: ContractOptions = {},
): void {
  describe(`the session store: ${name}`, () => {
    const fact = factsOf(createHarness, options);
    describeExpiries(fact);
    describeArchive(fact);
    describeStatistics(fact);
    describeCreate(fact);
    describeLargeIndex(fact);
    describeDeviceLimit(fact);
    describeShippedPolicies(fact);
    describeTenantCap(fact);
    describeValidate(fact);
    describeFollow(fact);
    describeTouch(fact);
    describeRead(fact);
    describeHasRequest(fact);
    describeList(fact);
    describeFind(fact);
    describeUpdate(fact);
    describeRewrite(fact);
    describeRotate(fact);
    describeReplace(fact);
    describeRecover(fact);
    describeTickets(fact);
    describeRevoke(fact);
    describeRevokeScope(fact);
    describeRevokeDevice(fact);
    describeReap(fact);
    describeSettle(fact);
    describeAudit(fact);
    describeAuditShares(fact);
    describeAuditExport(fact);
    describeIncident(fact);
    describeTenants(fact);
    describeMeasure(fact);
    describeClock(fact);
    describeModel(fact);
  });
}
