import type { ListSessionsRequest, ListSessionsResponse } from "@coatcheck/proto";

import { PAGE_SIZE_DEFAULT } from "../../overload/shedding/weights.ts";
import { parseSessionId } from "../../session/token.ts";
import { sessionOf } from "../../store/codec/session-codec.ts";
import type { ListCursor, ListPage } from "../../store/commands/read-sessions.ts";
import { fitPage } from "../../store/steps.ts";
import { decodePageToken, enforceRules, invalidPageToken } from "../validation/field-rules.ts";
import { LIST_RULES } from "../validation/session-rules.ts";
import type { SessionContext } from "./session-context.ts";

const PAGE_TOKEN = /^(\d{1,16})\.([0-9A-Za-z]{24})$/;

/** Reads a page of a subject's live sessions. */
export async function listSessions(
  context: SessionContext,
  request: ListSessionsRequest,
): Promise<ListSessionsResponse> {
  enforceRules(LIST_RULES, request);
  const page = cutPage(
    await context.store.list({
      tenantId: request.tenantId,
      subject: request.subject,
      limit: request.pageSize === 0 ? PAGE_SIZE_DEFAULT : request.pageSize,
      after: parsePageToken(request.pageToken),
    }),
  );
  return {
    // Filter here, because a subject has too few sessions to justify an index by device.
    sessions: page.records
      .map(sessionOf)
      .filter(({ device }) => request.deviceId === "" || request.deviceId === device?.id),
    nextPageToken: page.next === undefined ? "" : formatPageToken(page.next),
  };
}

/** Truncates a page to the size that clients accept. The remaining sessions go on the next page. */
function cutPage(page: ListPage): ListPage {
  const records = fitPage(page.records);
  return records.length < page.records.length ? { records, next: records.at(-1) } : page;
}

function formatPageToken(cursor: ListCursor): string {
  return Buffer.from(`${cursor.createdAtMs}.${cursor.sessionId}`).toString("base64url");
}

// A page token is only a cursor. Forging one merely moves the position in the subject's own index.
function parsePageToken(text: string): ListCursor | undefined {
  if (text === "") {
    return undefined;
  }
  const [, createdAtMs, sessionId] = PAGE_TOKEN.exec(decodePageToken(text)) ?? [];
  if (
    createdAtMs === undefined ||
    sessionId === undefined ||
    parseSessionId(sessionId) === undefined
  ) {
    throw invalidPageToken();
  }
  return { createdAtMs: Number(createdAtMs), sessionId };
}
