import { connect } from "#server/cli/common/connection.ts";
import { createSessions, newSubjects } from "#server/cli/load/sessions.ts";
import { type SeededSession, SESSION_DATA, TENANT } from "#server/cli/load/workloads.ts";

export { newSubjects, type SeededSession, SESSION_DATA, TENANT };

/** Creates sessions through an authority on loopback, each of a new subject. */
export async function seedSessions(address: string, count: number): Promise<SeededSession[]> {
  const connection = connect({ target: address });
  try {
    return await createSessions({ connection, tenantId: TENANT }, newSubjects(count));
  } finally {
    connection.close();
  }
}
