import { describe } from "vitest";

import type { ContractOptions, CreateHarness } from "../../kit/store/store-harness.ts";
import { describeLogAgeing } from "./cases/age-log.ts";
import { describeExpiries } from "./cases/audit-expiries.ts";
import { describeAuditExport } from "./cases/audit-export.ts";
import { describeRoutineHistory } from "./cases/audit-routine.ts";
import { describeAuditShares } from "./cases/audit-shares.ts";
import { describeAudit } from "./cases/audit.ts";
import { describeClock } from "./cases/clock.ts";
import { describeCreate } from "./cases/create-session.ts";
import { describeDeviceLimit } from "./cases/device-limit.ts";
import { describeErasure } from "./cases/erase-session.ts";
import { describeExemptPolicies } from "./cases/exempt-policies.ts";
import { describeExpiryFeed } from "./cases/expiry-feed.ts";
import { describeArchive } from "./cases/export-archive.ts";
import { describeFind } from "./cases/find-sessions.ts";
import { describeFollow } from "./cases/follow-session.ts";
import { describeHasRequest } from "./cases/has-request.ts";
import { describeIdleTimeout } from "./cases/idle-timeout.ts";
import { describeImportMappings } from "./cases/import-mappings.ts";
import { describeProviderIndex } from "./cases/index-provider.ts";
import { describeLabels } from "./cases/labels.ts";
import { describeLargeIndex } from "./cases/large-index.ts";
import { describeList } from "./cases/list-sessions.ts";
import { describeLoginMarker } from "./cases/login-marker.ts";
import { describeMeasure } from "./cases/measure-partition.ts";
import { describeModel } from "./cases/model.ts";
import { describeMoveMarks } from "./cases/move-marks.ts";
import { describeLog } from "./cases/pull-revocations.ts";
import { describeRead } from "./cases/read-session.ts";
import { describeStatistics } from "./cases/read-statistics.ts";
import { describeReap } from "./cases/reap-sessions.ts";
import { describeRecover } from "./cases/recover-session.ts";
import { describeReplace } from "./cases/replace-session.ts";
import { describeRevokeDevice } from "./cases/revoke-device.ts";
import { describeRevokeScope } from "./cases/revoke-scope.ts";
import { describeRevoke } from "./cases/revoke-session.ts";
import { describeSuccessors } from "./cases/revoke-successors.ts";
import { describeRewrite } from "./cases/rewrite-session.ts";
import { describeRotate } from "./cases/rotate-session.ts";
import { describeIncident } from "./cases/set-incident.ts";
import { describeShippedPolicies } from "./cases/shipped-policies.ts";
import { describeSweep } from "./cases/sweep-sessions.ts";
import { describeTenantCap } from "./cases/tenant-cap.ts";
import { describeTenants } from "./cases/tenants.ts";
import { describeTouch } from "./cases/touch-sessions.ts";
import { describeUpdate } from "./cases/update-session.ts";
import { describeValidate } from "./cases/validate-session.ts";
import { contractCases } from "./world.ts";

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
    describeExemptPolicies(test);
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
    describeSuccessors(test);
    describeRecover(test);
    describeImportMappings(test);
    describeMoveMarks(test);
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
