import { describe } from "vitest";

import type { ContractOptions, CreateHarness } from "../../kit/store/store-harness.js";
import { describeLogAgeing } from "./cases/age-log.js";
import { describeExpiries } from "./cases/audit-expiries.js";
import { describeAuditExport } from "./cases/audit-export.js";
import { describeRoutineHistory } from "./cases/audit-routine.js";
import { describeAuditShares } from "./cases/audit-shares.js";
import { describeAudit } from "./cases/audit.js";
import { describeClock } from "./cases/clock.js";
import { describeCreate } from "./cases/create-session.js";
import { describeDeviceLimit } from "./cases/device-limit.js";
import { describeErasure } from "./cases/erase-session.js";
import { describeExpiryFeed } from "./cases/expiry-feed.js";
import { describeArchive } from "./cases/export-archive.js";
import { describeFind } from "./cases/find-sessions.js";
import { describeFollow } from "./cases/follow-session.js";
import { describeHasRequest } from "./cases/has-request.js";
import { describeIdleTimeout } from "./cases/idle-timeout.js";
import { describeImportMappings } from "./cases/import-mappings.js";
import { describeProviderIndex } from "./cases/index-provider.js";
import { describeLabels } from "./cases/labels.js";
import { describeLargeIndex } from "./cases/large-index.js";
import { describeList } from "./cases/list-sessions.js";
import { describeLoginMarker } from "./cases/login-marker.js";
import { describeMeasure } from "./cases/measure-partition.js";
import { describeModel } from "./cases/model.js";
import { describeLog } from "./cases/pull-revocations.js";
import { describeRead } from "./cases/read-session.js";
import { describeStatistics } from "./cases/read-statistics.js";
import { describeReap } from "./cases/reap-sessions.js";
import { describeRecover } from "./cases/recover-session.js";
import { describeReplace } from "./cases/replace-session.js";
import { describeRevokeDevice } from "./cases/revoke-device.js";
import { describeRevokeScope } from "./cases/revoke-scope.js";
import { describeRevoke } from "./cases/revoke-session.js";
import { describeRewrite } from "./cases/rewrite-session.js";
import { describeRotate } from "./cases/rotate-session.js";
import { describeIncident } from "./cases/set-incident.js";
import { describeShippedPolicies } from "./cases/shipped-policies.js";
import { describeSweep } from "./cases/sweep-sessions.js";
import { describeTenantCap } from "./cases/tenant-cap.js";
import { describeTenants } from "./cases/tenants.js";
import { describeTouch } from "./cases/touch-sessions.js";
import { describeUpdate } from "./cases/update-session.js";
import { describeValidate } from "./cases/validate-session.js";
import { contractCases } from "./world.js";

/** Registers the tests that every implementation of the session store must pass. */
export function describeSessionStore(
  name: string,
  createHarness: CreateHarness,
  options: ContractOptions = {},
): void {
  describe(`the session store: ${name}`, () => {
    const test = contractCases(createHarness, options);
    describeExpiries(test);
    describeArchive(test);
    describeStatistics(test);
    describeCreate(test);
    describeLoginMarker(test);
    describeLargeIndex(test);
    describeDeviceLimit(test);
    describeShippedPolicies(test);
    describeTenantCap(test);
    describeValidate(test);
    describeFollow(test);
    describeTouch(test);
    describeRead(test);
    describeHasRequest(test);
    describeList(test);
    describeFind(test);
    describeUpdate(test);
    describeRewrite(test);
    describeRotate(test);
    describeReplace(test);
    describeRecover(test);
    describeImportMappings(test);
    describeProviderIndex(test);
    describeErasure(test);
    describeIdleTimeout(test);
    describeLabels(test);
    describeRevoke(test);
    describeRevokeScope(test);
    describeRevokeDevice(test);
    describeReap(test);
    describeSweep(test);
    describeAudit(test);
    describeAuditShares(test);
    describeRoutineHistory(test);
    describeAuditExport(test);
    describeExpiryFeed(test);
    describeIncident(test);
    describeTenants(test);
    describeMeasure(test);
    describeClock(test);
    describeModel(test);
  });
}

/** Registers the tests that every implementation of the revocation log must pass. */
export function describeRevocationLog(
  name: string,
  createHarness: CreateHarness,
  options: ContractOptions = {},
): void {
  describe(`the revocation log: ${name}`, () => {
    describeLog(contractCases(createHarness, options));
    describeLogAgeing(contractCases(createHarness, options));
  });
}
