import { Buffer } from "node:buffer";

import { fromServiceError, fromUnsentCall } from "#client/transport/service-error.ts";
import { Any, ErrorInfo, ErrorReason, RetryInfo, Status } from "@coatcheck/proto";
import { Metadata, status as Code } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

function serviceError(reason: string, code = Code.UNAVAILABLE, domain = "coatcheck") {
  const info = ErrorInfo.create({ reason, domain, metadata: new Map([["field", "subject"]]) });
  const value = Buffer.from(ErrorInfo.encode(info).finish());
  const detail = Any.create({ typeUrl: "type.googleapis.com/google.rpc.ErrorInfo", value });
  const metadata = new Metadata();
  const trailer = Status.encode(Status.create({ code, details: [detail] })).finish();
  metadata.set("grpc-status-details-bin", Buffer.from(trailer));
  return Object.assign(new Error(), { code, details: "no", metadata });
}

describe("a failed call", () => {
  it.each(Object.keys(ErrorReason).filter((reason) => reason !== "UNSPECIFIED"))(
    "maps the authority's reason %s to the SDK reason of the same name",
    (reason) => {
      expect(fromServiceError("M", serviceError(reason)).reason).toBe(
        reason.toLowerCase().replaceAll("_", "-"),
      );
    },
  );

  it("includes the message and the metadata that the authority sent", () => {
    const error = fromServiceError(
      "CreateSession",
      serviceError("INVALID_FIELD", Code.INVALID_ARGUMENT),
    );

    expect(error).toMatchObject({ applied: "no", retryable: false });
    expect(error.message).toBe("CreateSession failed: no");
    expect(error.metadata).toEqual(new Map([["field", "subject"]]));
  });

  it("is classified by its status code if its details are from another service or are malformed", () => {
    const foreign = serviceError("BEHIND", Code.UNAVAILABLE, "example.com");
    expect(fromServiceError("M", foreign)).toMatchObject({
      reason: "unreachable",
      applied: "unknown",
      retryable: true,
    });

    const metadata = new Metadata();
    metadata.set("grpc-status-details-bin", Buffer.from([0xff, 0xff]));
    const bare = Object.assign(new Error(), {
      code: Code.DEADLINE_EXCEEDED,
      details: "",
      metadata,
    });
    expect(fromServiceError("M", bare)).toMatchObject({ reason: "timeout", retryable: false });
  });

  it.each([
    [Code.CANCELLED, "cancelled", "unknown"],
    [Code.UNKNOWN, "internal", "unknown"],
    [Code.INVALID_ARGUMENT, "invalid-field", "no"],
    [Code.DEADLINE_EXCEEDED, "timeout", "unknown"],
    [Code.NOT_FOUND, "internal", "unknown"],
    [Code.ALREADY_EXISTS, "internal", "unknown"],
    [Code.PERMISSION_DENIED, "caller-not-allowed", "no"],
    [Code.RESOURCE_EXHAUSTED, "overloaded", "unknown"],
    [Code.FAILED_PRECONDITION, "internal", "unknown"],
    [Code.ABORTED, "internal", "unknown"],
    [Code.OUT_OF_RANGE, "internal", "unknown"],
    [Code.UNIMPLEMENTED, "not-implemented", "no"],
    [Code.INTERNAL, "internal", "unknown"],
    [Code.UNAVAILABLE, "unreachable", "unknown"],
    [Code.DATA_LOSS, "internal", "unknown"],
    [Code.UNAUTHENTICATED, "caller-unknown", "no"],
  ])(
    "with status code %i and no details has the reason %s and applied: %s",
    (code, reason, applied) => {
      const error = Object.assign(new Error(), { code, details: "", metadata: new Metadata() });
      const retryable = code === Code.UNAVAILABLE;

      expect(fromServiceError("M", error)).toMatchObject({ reason, applied, retryable });
    },
  );

  it.each(["constructor", "toString", "__proto__", "A_NEW_ONE"])(
    "with the unknown reason %s is classified by its status code",
    (reason) => {
      expect(fromServiceError("M", serviceError(reason))).toMatchObject({
        reason: "unreachable",
        applied: "unknown",
      });
    },
  );

  it("is classified by its status code and keeps the retry delay if its only detail is RetryInfo", () => {
    const value = Buffer.from(
      RetryInfo.encode({ retryDelay: { seconds: 1n, nanos: 500_000_000 } }).finish(),
    );
    const detail = Any.create({ typeUrl: "type.googleapis.com/google.rpc.RetryInfo", value });
    const code = Code.RESOURCE_EXHAUSTED;
    const metadata = new Metadata();
    const trailer = Status.encode(Status.create({ code, details: [detail] })).finish();
    metadata.set("grpc-status-details-bin", Buffer.from(trailer));
    const error = Object.assign(new Error(), { code, details: "", metadata });

    expect(fromServiceError("M", error)).toMatchObject({
      reason: "overloaded",
      retryAfterMs: 1_500,
    });
  });

  it("may have been applied if the response was too large for the client", () => {
    const error = Object.assign(new Error(), {
      code: Code.RESOURCE_EXHAUSTED,
      details: "Received message larger than max (9000000 vs 8388608)",
      metadata: new Metadata(),
    });

    expect(fromServiceError("M", error).applied).toBe("unknown");
  });
});

/**
 * Connection error messages of grpc-js 1.14.7 on Node 20.20, 22.23 and 24.21, including the
 * variants between those versions, each with the expected cause.
 */
const GRPC_MESSAGES: readonly (readonly [string, string])[] = [
  ["Error: connect ECONNREFUSED 127.0.0.1:1", "connection-refused"],
  ["Error: connect ENOENT /run/authority.sock", "connection-refused"],
  ["Error: connect ENETUNREACH 255.255.255.255:1 - Local (0.0.0.0:0)", "no-route"],
  ["Error: connect ETIMEDOUT 10.0.0.1:7443", "connect-timeout"],
  ["Error: unable to verify the first certificate", "certificate-untrusted"],
  [
    "Error: unable to verify the first certificate; if the root CA is installed locally, try running Node.js with --use-system-ca",
    "certificate-untrusted",
  ],
  ["Error: self-signed certificate in certificate chain", "certificate-untrusted"],
  ["Error: certificate has expired", "certificate-expired"],
  [
    "Error [ERR_TLS_CERT_ALTNAME_INVALID]: Hostname/IP does not match certificate's altnames: IP: 127.0.0.1 is not in the cert's list: ",
    "certificate-name-mismatch",
  ],
  [
    "803C6548627F0000:error:0A00045C:SSL routines:ssl3_read_bytes:tlsv13 alert certificate required:../deps/openssl/openssl/ssl/record/rec_layer_s3.c:1601:SSL alert number 116\n (2026-12-18T03:45:27.180Z)",
    "client-certificate-required",
  ],
  [
    "Error: C0:error:0A000418:SSL routines:ssl3_read_bytes:tlsv1 alert unknown ca:../ssl/record/rec_layer_s3.c:918:SSL alert number 48\n",
    "client-certificate-refused",
  ],
  [
    "Error: C0:error:0A000410:SSL routines:ssl3_read_bytes:ssl/tls alert handshake failure:../ssl/record/rec_layer_s3.c:918:SSL alert number 40\n",
    "tls-refused",
  ],
  [
    "Error: 80:error:0A00010B:SSL routines:ssl3_get_record:wrong version number:../ssl/record/ssl3_record.c:350:\n",
    "not-tls",
  ],
  [
    "Error: C0:error:0A00010B:SSL routines:tls_validate_record_header:wrong version number:../ssl/record/methods/tlsany_meth.c:77:\n",
    "not-tls",
  ],
  ["Protocol error (2026-12-18T03:45:27.765Z)", "not-http2"],
  ["Failed to connect (2026-12-18T03:45:26.432Z)", "connection-closed"],
  ["read ECONNRESET (2026-12-18T03:45:32.767Z)", "connection-closed"],
  [
    "Error: Client network socket disconnected before secure TLS connection was established",
    "connection-closed",
  ],
  ["a sentence that nobody has met", "connection-failed"],
];

describe("a call that was never sent", () => {
  function unsent(details: string, code = Code.UNAVAILABLE) {
    const error = Object.assign(new Error(), { code, details, metadata: new Metadata() });
    return fromUnsentCall("CreateSession", error);
  }

  it.each(GRPC_MESSAGES)("maps the gRPC error %s to the cause %s", (last, connectionFailure) => {
    const details = `round_robin: No connection established. Last error: No connection established. Last error: ${last}. Resolution note: `;

    expect(unsent(details)).toMatchObject({ connectionFailure, applied: "no", retryable: true });
    expect(unsent(details).message).not.toContain(last.slice(0, 20));
  });

  it("is retryable if its connection had just closed", () => {
    const details = "Failed to start HTTP/2 stream with error The session has been destroyed";

    expect(unsent(details, Code.INTERNAL)).toMatchObject({
      reason: "unreachable",
      connectionFailure: "connection-closed",
      applied: "no",
      retryable: true,
    });
  });

  it("is retryable if its channel was closed for a reconnect", () => {
    expect(unsent("Channel closed before call started")).toMatchObject({
      reason: "unreachable",
      connectionFailure: "connection-failed",
      retryable: true,
    });
  });

  it("is reported as not applied after a timeout or a serialization failure", () => {
    expect(unsent("Deadline exceeded after 0.1s", Code.DEADLINE_EXCEEDED)).toMatchObject({
      reason: "timeout",
      connectionFailure: "connect-timeout",
      applied: "no",
    });
    expect(unsent("Request message serialization failure: cc1_x", Code.INTERNAL)).toMatchObject({
      reason: "internal",
      applied: "no",
      retryable: false,
      message: "CreateSession failed: gRPC could not send the request (status code 13)",
    });
  });
});
