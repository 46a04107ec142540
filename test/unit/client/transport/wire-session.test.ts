import { fromSession } from "#client/transport/wire-session.ts";
import { Session, SessionState } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

const ACTIVE = Session.create({
  sessionId: "00aaaaaaaaaaaaaaaaaaaaaa",
  state: SessionState.ACTIVE,
});

describe("a session", () => {
  it("is immutable, because callers share it", () => {
    const shared = fromSession({ ...ACTIVE, attributes: new Map([["plan", "pro"]]) });
    const attributes = shared.attributes as Map<string, string>;

    expect(() => attributes.set("plan", "free")).toThrow(TypeError);
    expect(() => attributes.delete("plan")).toThrow(TypeError);
    expect(() => {
      attributes.clear();
    }).toThrow(TypeError);
    expect([...shared.attributes]).toEqual([["plan", "pro"]]);
    expect(Object.isFrozen(shared) && Object.isFrozen(shared.device)).toBe(true);
  });

  it("treats __proto__ as an ordinary attribute name (S-13)", () => {
    const { attributes } = fromSession({ ...ACTIVE, attributes: new Map([["__proto__", "x"]]) });

    expect(attributes.get("__proto__")).toBe("x");
  });
});
