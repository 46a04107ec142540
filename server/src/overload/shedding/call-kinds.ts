import { SHEDDING_CLASS_OF } from "../../calls/method-table.ts";
import type { CallKind } from "../queues/stream-limit.ts";

/** The members of a grpc-js method definition that determine its kind. */
interface Method {
  readonly path: string;
  readonly responseStream: boolean;
}

/**
 * Returns a function that classifies a call for backpressure. Revocations and Syncs have priority,
 * and so do health checks. An unknown method does too, because it fails without any work.
 */
export function callKinds(
  services: readonly Readonly<Record<string, Method>>[],
): (path: string) => CallKind {
  const methods = services.flatMap((service) => Object.values(service));
  const kinds = new Map(methods.map((method) => [method.path, kindOf(method)]));
  return (path) => kinds.get(path) ?? "priority";
}

function kindOf({ path, responseStream }: Method): CallKind {
  if (responseStream) return "long-lived";
  const shed = SHEDDING_CLASS_OF[path];
  return shed === undefined || shed === "sync" || shed === "revoke" ? "priority" : "budgeted";
}
