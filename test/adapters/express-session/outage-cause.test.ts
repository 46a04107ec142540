import { session } from "@coatcheck/client/express-session";
import type { ErrorRequestHandler } from "express";
import { expect, it } from "vitest";

import { freePort } from "../../kit/process/free-port.ts";
import { connect } from "../web/site.ts";
import { startApplication } from "./application.ts";
import { collectWarnings, openShop } from "./shop.ts";
import { Visitor } from "./visitor.ts";

it.each([
  ["a validation", "/", true],
  ["an automatic save", "/set?cart=hat", false],
  ["a login", "/login?username=7&password=right", false],
])("names the target and the reason if %s finds no authority", async (_, path, hasCookie) => {
  const { visitor } = await openShop();
  if (hasCookie) await visitor.logIn(7);
  const target = `127.0.0.1:${await freePort()}`;
  const stacks: unknown[] = [];
  // eslint-disable-next-line max-params -- Express knows an error middleware by its four parameters
  const collect: ErrorRequestHandler = (error: Error, _request, _response, next) => {
    stacks.push(error.stack?.split("\n").filter((line) => line.includes(target)));
    next(error);
  };
  visitor.instances = [
    await startApplication(session(connect(target), { subject: "passport" }), (app) =>
      app.use(collect),
    ),
  ];
  const warnings = collectWarnings();
  const cause = `the authority at ${target} is unavailable (connection-refused)`;

  for (let round = 0; round < 2; round++) {
    expect(await visitor.read(path)).toBe(
      "503 error: Your session cannot be checked right now. Please try again.",
    );
  }

  expect(stacks).toEqual([[`Caused by: ${cause}`], [`Caused by: ${cause}`]]);
  expect(warnings).toEqual([expect.stringContaining(cause)]);
});

it("names the target if a new session without data is dropped", async () => {
  const address = `127.0.0.1:${await freePort()}`;
  const visitor = new Visitor([
    await startApplication(session(connect(address), { subject: "passport" })),
  ]);
  const warnings = collectWarnings();

  await visitor.open();

  expect(warnings).toEqual([expect.stringContaining(`the authority at ${address} is unavailable`)]);
});
