import { callWeight } from "#server/overload/shedding/weights.ts";
import { catchDecodeErrors } from "#server/rpc/validation/decode-errors.ts";
import {
  AdminServiceService,
  BatchValidateSessionsRequest,
  CreateSessionRequest,
  ListAuditEventsRequest,
  ListSessionsRequest,
  SessionServiceService,
  TouchSessionsRequest,
  TouchSessionsRequest_Item,
  ValidateSessionRequest,
} from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

const { createSession, validateSession, batchValidateSessions, touchSessions, listSessions } =
  SessionServiceService;

function batch(length: number): BatchValidateSessionsRequest {
  const items = Array.from({ length }, () => ValidateSessionRequest.create());
  return BatchValidateSessionsRequest.create({ items });
}

function touches(length: number): TouchSessionsRequest {
  const items = Array.from({ length }, () => TouchSessionsRequest_Item.create());
  return TouchSessionsRequest.create({ items });
}

function page(pageSize: number): ListSessionsRequest {
  return ListSessionsRequest.create({ pageSize });
}

describe("the weight of a call (S-39)", () => {
  it.each([
    ["a validation", validateSession.path, ValidateSessionRequest.create(), 1],
    ["a batch of 0", batchValidateSessions.path, batch(0), 1],
    ["a batch of 1", batchValidateSessions.path, batch(1), 1],
    ["a batch of 256", batchValidateSessions.path, batch(256), 256],
    ["a batch that its rules refuse", batchValidateSessions.path, batch(10_000), 256],
    ["4 uses", touchSessions.path, touches(4), 1],
    ["5 uses", touchSessions.path, touches(5), 2],
    ["1,000 uses", touchSessions.path, touches(1000), 250],
    ["a page of 1", listSessions.path, page(1), 1],
    ["a page of no given size, which is 50", listSessions.path, page(0), 25],
    ["a page of 500", listSessions.path, page(500), 250],
    ["a read", SessionServiceService.getSession.path, { includeHistory: false }, 1],
    ["a history", SessionServiceService.getSession.path, { includeHistory: true }, 11],
    ["a recovery", SessionServiceService.recoverSession.path, { restoreVersion: 0n }, 1],
    ["one that restores", SessionServiceService.recoverSession.path, { restoreVersion: 1n }, 11],
    ["the trail", AdminServiceService.listAuditEvents.path, ListAuditEventsRequest.create(), 128],
    ["a method that is not known", "/other", {}, 1],
  ] as const)("of %s is as the table says", (...[, path, request, weight]) => {
    expect(callWeight(path, request)).toBe(weight);
  });

  it("has a minimum that grows with the request's size", () => {
    const { requestDeserialize } = catchDecodeErrors(SessionServiceService)["createSession"] ?? {};
    function create(bytes: number): unknown {
      const padding = { subject: "x".repeat(bytes) };
      return requestDeserialize?.(
        Buffer.from(CreateSessionRequest.encode(CreateSessionRequest.create(padding)).finish()),
      );
    }
    const [small, large] = [create(4000), create(8190)];

    expect(callWeight(createSession.path, small)).toBe(1);
    expect(callWeight(createSession.path, large)).toBe(3);
  });
});
