import { once } from "node:events";
import { connect, constants, type IncomingHttpHeaders } from "node:http2";

import { expect, it, onTestFinished } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";

it("sends its refusal, and then closes a stream whose request is unfinished (S-40)", async () => {
  const { address } = await deployment.startAuthority();
  const connection = connect(`http://${address}`);
  onTestFinished(() => {
    connection.destroy();
  });

  async function call() {
    const stream = connection.request({
      ":method": "POST",
      ":path": "/coatcheck.v1.SessionService/ValidateSession",
      "content-type": "application/grpc",
      "x-padding": "a".repeat(9_000),
    });
    let headers: IncomingHttpHeaders = {};
    stream.on("response", (received) => (headers = received)).resume();
    stream.write(Buffer.alloc(3));
    await once(stream, "close");
    return { status: headers["grpc-status"], rstCode: stream.rstCode };
  }

  const refused = { status: "8", rstCode: constants.NGHTTP2_NO_ERROR };
  expect(await Promise.all(Array.from({ length: 20 }, call))).toEqual(Array(20).fill(refused));
});
