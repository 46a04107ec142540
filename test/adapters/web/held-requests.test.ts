import { EventEmitter, once } from "node:events";
import { PassThrough } from "node:stream";
import { promisify } from "node:util";

import { coatcheck as forFastify } from "@coatcheck/client/fastify";
import { coatcheckOf, coatcheck as forGrpc } from "@coatcheck/client/grpc";
import {
  Client,
  credentials,
  type handleUnaryCall,
  Metadata,
  Server,
  ServerCredentials,
  ServerInterceptingCall,
  type ServerInterceptor,
} from "@grpc/grpc-js";
import { fastify } from "fastify";
import { describe, expect, it, onTestFinished } from "vitest";

import { onNode } from "./frameworks/http.ts";
import { openSite } from "./site.ts";

function encode(text: string): Buffer {
  return Buffer.from(text);
}

describe("a request whose body is held back", () => {
  it.for([{}, "optional"] as const)("is refused by gRPC after a revocation: %o", async (rule) => {
    const { sessions } = await openSite(onNode);
    const { token } = await sessions.create({ subject: "ada" });
    const path = "/test.App/pay";
    const events = new EventEmitter();
    const witness: ServerInterceptor = (_method, call) =>
      new ServerInterceptingCall(call, {
        start: (listen) => {
          listen({
            onReceiveMetadata: (metadata, next) => {
              next(metadata);
              events.emit("admitted");
            },
          });
        },
      });
    const auth = forGrpc(sessions, { rules: { [path]: rule } });
    const server = new Server({ interceptors: [auth, witness] });
    const pay: handleUnaryCall<string, string> = (call, done) => {
      done(null, `paid by ${coatcheckOf(call).session?.subject ?? "nobody"}`);
    };
    server.register(path, pay, encode, String, "unary");
    const bind = promisify(server.bindAsync.bind(server));
    const port = await bind("127.0.0.1:0", ServerCredentials.createInsecure());
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), {
      "grpc.enable_http_proxy": 0,
    });
    onTestFinished(() => {
      client.close();
      server.forceShutdown();
    });
    const metadata = Metadata.fromHttp2Headers({ authorization: `Bearer ${token.reveal()}` });
    const call = client.makeBidiStreamRequest(path, encode, String, metadata);
    await once(events, "admitted");

    await sessions.revoke({ token });

    await expect(call.end("all").toArray()).rejects.toThrow("UNAUTHENTICATED");
  });

  it("is refused by Fastify after a revocation, though onRequest let it in", async () => {
    const { sessions } = await openSite(onNode);
    const { token } = await sessions.create({ subject: "ada" });
    const auth = forFastify(sessions);
    const payload = new PassThrough();
    const app = fastify();
    await app.register(auth);
    app.addHook("preParsing", async () => {
      await sessions.revoke({ token });
      payload.end("all");
    });
    app.post("/pay", { onRequest: auth.require() }, () => "paid");

    const headers = { cookie: `__Host-session=${token.reveal()}`, "content-type": "text/plain" };
    const response = await app.inject({ method: "POST", url: "/pay", headers, payload });

    // The browser may have logged in again meanwhile, so only its next request clears the cookie.
    expect(response).toMatchObject({ statusCode: 401, cookies: [] });
  });

  it("changes no attribute once a rotation has invalidated its token", async () => {
    const { browser } = await openSite(onNode);
    await browser.logIn();

    const thief = await browser.copy().post(async (c) => {
      await browser.post((owner) => owner.rotate({ trigger: "privilege-change" }));
      await c.update({ set: { payee: "mallory" } });
    });

    expect(thief).toMatchObject({ is: "401 rotated", cookies: [] });
    expect((await browser.session()).attributes.size).toBe(0);
  });

  it("sees the current attributes after require()", async () => {
    const { browser } = await openSite(onNode);
    await browser.logIn();
    await browser.post((c) => c.update({ set: { role: "admin" } }));
    let role: string | undefined;

    await browser.post(async (c) => {
      await browser.post((other) => other.update({ set: { role: "guest" } }));
      await c.require();
      role = c.session?.attributes.get("role");
    });

    expect(role).toBe("guest");
  });
});
