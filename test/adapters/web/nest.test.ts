import "reflect-metadata";

import type { Server } from "node:http";
import { promisify } from "node:util";

import * as forExpress from "@coatcheck/client/express";
import * as forGrpc from "@coatcheck/client/grpc";
import * as forNode from "@coatcheck/client/http";
import { Client, credentials, Metadata, type ServiceError, status } from "@grpc/grpc-js";
import { fromJSON, type MethodDefinition } from "@grpc/proto-loader";
import * as common from "@nestjs/common";
import * as core from "@nestjs/core";
import * as microservices from "@nestjs/microservices";
import * as rxjs from "rxjs";
import supertest from "supertest";
import { expect, it, onTestFinished } from "vitest";

import { freePort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { onNode } from "./frameworks/http.ts";
import { listen, startUser } from "./long-lived.ts";
import { recipe, runModule } from "./manual.ts";
import { openSite } from "./site.ts";

const MODULES: Readonly<Record<string, unknown>> = {
  "@coatcheck/client/express": forExpress,
  "@coatcheck/client/grpc": forGrpc,
  "@coatcheck/client/http": forNode,
  "@nestjs/common": common,
  "@nestjs/core": core,
  "@nestjs/microservices": microservices,
  rxjs,
};

const method = { requestType: "Empty", responseType: "Empty", comment: "" };
const packageDefinition = fromJSON({
  nested: { shop: { nested: { Empty: { fields: {} }, Till: { methods: { Pay: method } } } } },
});

/** An application that uses the manual's guard. */
const APPLICATION = `
  import { Controller, Get, Module, UseGuards } from "@nestjs/common";
  import { GrpcMethod } from "@nestjs/microservices";
  @Controller() @UseGuards(new SessionGuard({ minAal: 2 }))
  class Till {
    @Get("pay") get() { return {}; }
    @GrpcMethod("Till", "Pay") pay() { return {}; }
  }
  @Module({ controllers: [Till] }) class AppModule {}
`;

/** Runs the manual's two files around the application, on free loopback ports. */
async function runRecipe(sessions: unknown, url: string): Promise<common.INestApplication> {
  const main = recipe("main.ts", "nestjs.md")
    .replace("127.0.0.1:5000", url)
    .replace('protoPath: "shop.proto"', "packageDefinition")
    .replace("listen(3000", "listen(0");
  const { app } = (await runModule(recipe("session.guard.ts", "nestjs.md") + APPLICATION + main, {
    sessions,
    packageDefinition,
    require: (name: string) => MODULES[name],
  })) as { app: common.INestApplication };
  return app;
}

it.each([
  ["revoked", 401, "Your session was ended. Please log in again."],
  ["insufficient-aal", 403, "Please confirm who you are with another factor."],
  ["unavailable", 503, "Service Unavailable"],
] as const)(
  "keeps the status of %s in NestJS's default filter",
  async (code, statusCode, message) => {
    const source = `${APPLICATION}
    import { NestFactory } from "@nestjs/core";
    export const app = await NestFactory.create(AppModule, { logger: false });
    await app.init();
  `;
    const { app } = (await runModule(source, {
      SessionGuard: class {
        canActivate(): never {
          throw new forExpress.SessionRefusal(code);
        }
      },
      require: (name: string) => MODULES[name],
    })) as { app: common.INestApplication<Server> };
    onTestFinished(() => app.close());

    const response = await supertest(app.getHttpServer()).get("/pay").expect(statusCode);

    expect(response.body).toEqual({ statusCode, message });
  },
);

it("closes an @Sse() route at a ban, and unsubscribes from its source (P-169)", async () => {
  const { sessions, headers, ban } = await startUser();
  const events = new rxjs.BehaviorSubject({ data: "open" });
  const source = `
    import { Controller, Module, Sse } from "@nestjs/common";
    import { NestFactory } from "@nestjs/core";
    @Controller() class Feed { @Sse() feed() { return events; } }
    @Module({ controllers: [Feed] }) class AppModule {}
    export const app = await NestFactory.create(AppModule, { logger: false });
  `;
  const { app } = (await runModule(source, {
    events,
    require: (name: string) => MODULES[name],
  })) as { app: common.INestApplication<Server> };
  await app.use(forExpress.coatcheck(sessions).require()).init();
  const response = await fetch(`http://127.0.0.1:${await listen(app.getHttpServer())}`, {
    headers,
  });

  await ban();

  expect(await response.text()).toContain("data: open");
  await eventually(() => !events.observed);
});

it("refuses with the right HTTP and gRPC statuses in NestJS, as the manual sets it up", async () => {
  const { sessions } = await openSite(onNode);
  common.Logger.overrideLogger(false);
  const url = `127.0.0.1:${await freePort()}`;
  const app = await runRecipe(sessions, url);
  const client = new Client(url, credentials.createInsecure(), { "grpc.enable_http_proxy": 0 });
  onTestFinished(async () => {
    client.close();
    await app.close();
  });
  const { Pay } = packageDefinition["shop.Till"] as { Pay: MethodDefinition<object, object> };
  const pay = promisify((metadata: Metadata, done: (error: ServiceError | null) => void) => {
    client.makeUnaryRequest(
      Pay.path,
      Pay.requestSerialize,
      Pay.responseDeserialize,
      {},
      metadata,
      done,
    );
  });
  async function statusesOf(token: string): Promise<unknown[]> {
    const metadata = new Metadata();
    metadata.set("authorization", `Bearer ${token}`);
    const http = await supertest(await app.getUrl())
      .get("/pay")
      .auth(token, { type: "bearer" });
    const grpc = await pay(metadata).then(
      () => status.OK,
      (error: unknown) => (error as ServiceError).code,
    );
    return [http.status, http.get("www-authenticate"), grpc];
  }
  const weak = (await sessions.create({ subject: "ada" })).token.reveal();
  const strong = (await sessions.create({ subject: "ada", aal: 2 })).token.reveal();

  expect(await statusesOf(strong)).toEqual([200, undefined, status.OK]);
  expect(await statusesOf(weak)).toEqual([
    403,
    'Bearer error="insufficient_scope"',
    status.PERMISSION_DENIED,
  ]);
  await sessions.revokeSubject("ada");
  expect(await statusesOf(strong)).toEqual([
    401,
    'Bearer error="invalid_token"',
    status.UNAUTHENTICATED,
  ]);
});
