import { safeStackTrace } from "#server/base/error-trace.ts";
import { describe, expect, it } from "vitest";

const CANARY = "canary-10.0.0.7:6379";

class OddError extends Error {}

describe("safeStackTrace", () => {
  it("names the class and the first frames", () => {
    const trace = safeStackTrace(new OddError(CANARY), 2);

    expect(trace).toMatch(/^OddError \| at .*error-trace\.test\.ts:\d+:\d+\)? \| at [^|]+$/);
  });

  it.each([
    ["a message", new Error(CANARY)],
    ["a message of several lines", new Error(`${CANARY}\n${CANARY}\n\n${CANARY}`)],
    ["a message that looks like frames", new Error(`x\n    at ${CANARY}\n    at ${CANARY}`)],
    ["a name", Object.assign(new Error("x"), { name: CANARY })],
    ["a cause", new Error("x", { cause: new Error(CANARY) })],
    ["fields", Object.assign(new Error("x"), { command: { args: [CANARY] } })],
    ["a text", CANARY],
    ["an object", { message: CANARY, stack: `    at ${CANARY}` }],
  ])("does not reveal %s (S-44)", (_name, thrown) => {
    expect(safeStackTrace(thrown, 10)).not.toContain(CANARY);
  });

  it("returns no stack frames if the message was changed after the error was created", () => {
    const error = new Error("first");
    error.stack = `Error: first\n    at ${CANARY}\n    at somewhere (file:1:1)`;
    error.message = "second";

    expect(safeStackTrace(error, 10)).toBe("Error");
  });

  it.each([
    ["undefined", undefined],
    ["a number", 1],
    ["null", null],
  ])("returns only the type of the thrown value %s", (_name, thrown) => {
    expect(safeStackTrace(thrown, 1)).toBe(typeof thrown);
  });
});
