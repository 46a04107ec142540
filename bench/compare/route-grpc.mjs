import { coatcheck } from "@coatcheck/client/grpc";
import { Server, ServerCredentials, ServerInterceptingCall, status } from "@grpc/grpc-js";
import jsonwebtoken from "jsonwebtoken";

import { bearerToken, guard, secret, sessions } from "./route-guards.mjs";

/** An interceptor that calls `check` with the token, and with functions that admit and refuse. */
function intercept(check) {
  return (_method, call) =>
    new ServerInterceptingCall(call, {
      start: (listen) => {
        listen({
          onReceiveMetadata: (metadata, next) =>
            check(
              bearerToken(metadata.get("authorization")[0]),
              () => next(metadata),
              () => call.sendStatus({ code: status.UNAUTHENTICATED, details: "" }),
            ),
        });
      },
    });
}

const guards = {
  bare: () => [],
  floor: () => [
    intercept(async (token, admit, refuse) => {
      if ((await sessions.validate(token)).kind === "valid") admit();
      else refuse();
    }),
  ],
  adapter: () => [coatcheck(sessions)],
  jwt: () => [
    intercept((token, admit, refuse) => {
      try {
        jsonwebtoken.verify(token, secret, { algorithms: ["HS256"] });
      } catch {
        refuse();
        return;
      }
      admit();
    }),
  ],
};

const server = new Server({ interceptors: guards[guard]() });
server.register(
  "/shop.Account/Me",
  (_call, done) => done(null, "OK"),
  Buffer.from,
  () => ({}),
  "unary",
);

process.once("SIGTERM", () => process.exit());
server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, port) => {
  if (error) throw error;
  console.log(`listens on ${port}`);
});
