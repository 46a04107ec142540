import { explainReason, failureReason } from "#server/store/redis/connection/failure-reason.ts";
import { describe, expect, it } from "vitest";

/** Builds an error like those from Redis, the operating system or the Redis driver. */
function error(message: string, fields: object = {}): Error {
  return Object.assign(new Error(message), fields);
}

describe("the reason for a Redis failure", () => {
  it.each([
    ["WRONGPASS", error("WRONGPASS invalid username-password pair or user is disabled.")],
    ["NOAUTH", error("NOAUTH Authentication required.")],
    ["READONLY", error("READONLY You can't write against a read only replica.")],
    ["OOM", error("OOM allow-oom flag is not set on the script, can not run it")],
    ["LOADING", error("LOADING Redis is loading the dataset in memory")],
    ["MASTERDOWN", error("MASTERDOWN Link with MASTER is down")],
    ["NOPERM", error("NOPERM this user has no permissions to run the 'info' command")],
    [
      "NOPERM",
      error("ERR The user executing the script can't run this command or subcommand script: ab"),
    ],
    ["NOPERM", error("ERR ACL failure in script: User rt has no permissions to run 'info'")],
    ["TRYAGAIN", error("ERR Script attempted to access a non local key in a cluster node")],
    ["ECONNREFUSED", error("connect ECONNREFUSED 10.0.0.7:6379", { code: "ECONNREFUSED" })],
    ["ENOTFOUND", error("getaddrinfo ENOTFOUND secret-host", { code: "ENOTFOUND" })],
    ["ETIMEDOUT", error("connect ETIMEDOUT", { code: "ETIMEDOUT" })],
    ["TIMEOUT", error("Command timed out")],
    ["TIMEOUT", error("Socket timeout. Expecting data, but didn't receive any in 1200ms.")],
    ["CLOSED", error("Connection is closed.")],
    ["PROTOCOL", error('Unknown RESP type 72 "H"')],
    [
      "ECONNREFUSED",
      error("Failed to refresh slots cache.", {
        lastNodeError: error("connect ECONNREFUSED 10.0.0.7:6379", { code: "ECONNREFUSED" }),
      }),
    ],
    [
      "SELF_SIGNED_CERT_IN_CHAIN",
      error("self-signed certificate in certificate chain", { code: "SELF_SIGNED_CERT_IN_CHAIN" }),
    ],
    ["UNKNOWN", error("hunter2 at 10.0.0.7")],
    ["UNKNOWN", "hunter2"],
  ])("is the code %s, without any of the error's text (%#)", (reason, failure) => {
    expect(failureReason(failure)).toBe(reason);
  });

  it.each(["ERR_SSL_TLSV1_ALERT_DECODE_ERROR", "ERR_SSL_SSL/TLS_ALERT_BAD_CERTIFICATE"])(
    "points to the client certificate for the alert %s",
    (code) => {
      expect(explainReason(failureReason(error("alert", { code })))).toContain(
        "COATCHECK_REDIS_CERT",
      );
    },
  );

  it.each(["MOVED", "ASK"])("explains %s as a change in the cluster", (reason) => {
    expect(explainReason(reason)).toMatch(/slot/);
  });

  it.each(["ECONNRESET", "EPIPE", "MOVED", "RESET_BEFORE_REPLY"])(
    "names maxclients among the causes of %s, which remains if Redis's reply is lost",
    (reason) => {
      expect(explainReason(reason)).toContain("maxclients");
    },
  );

  it("has an explanation, even if the code is unknown", () => {
    expect(explainReason("WRONGPASS")).toBe(
      "Redis rejected the user name or password. Check the Redis URL and the password file, which is read without white space around its text",
    );
    expect(explainReason("SELF_SIGNED_CERT_IN_CHAIN")).toBe(
      "the TLS handshake with Redis failed. Check its certificate and COATCHECK_REDIS_CA",
    );
    expect(explainReason("EANYTHING")).toBe(
      "a connection or command to Redis failed. Check the network, the Redis log and whether the port uses TLS",
    );
  });
});
