import type { VNode } from "preact";

import type { Status } from "./api.js";
import { Text } from "./parts.js";
import { type Query, useQuery } from "./query.js";

/** Names the caller that the console acts as, and that the audit trail records. */
export function Caller({ status, tenant }: { status: Query<Status>; tenant: string }): VNode {
  const name = status.data?.caller ?? status.failure?.caller;
  if (name !== undefined || status.failure?.kind !== "denied") return <Name of={name} />;
  return tenant === "" ? (
    <Name of={undefined} or="unknown until you search a tenant" />
  ) : (
    <TenantCaller tenant={tenant} />
  );
}

function TenantCaller({ tenant }: { tenant: string }): VNode {
  const { data, failure } = useQuery("caller", { tenant }, 60_000);
  return <Name of={data?.caller ?? failure?.caller} />;
}

function Name({ of, or = "unknown" }: { of: string | undefined; or?: string }): VNode {
  return (
    <p class="caller">
      Acting as{" "}
      <strong>
        <Text of={of ?? ""} or={or} short />
      </strong>
    </p>
  );
}
