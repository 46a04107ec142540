import { AuthorityClocks } from "#client/transport/authority-clocks.ts";
import { CLOCK_METADATA_KEY } from "@coatcheck/proto/internal/write-deadlines";
import { Metadata } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { createClock } from "../../../guarantee/schedules/time.ts";

function start() {
  let nowMs = 0;
  const clocks = new AuthorityClocks(createClock(() => nowMs));
  function receive(atMs: number, reading: string): void {
    nowMs = atMs;
    const headers = new Metadata();
    headers.set(CLOCK_METADATA_KEY, reading);
    clocks.record(headers);
  }
  function stated(method: string, startByMs?: number): string {
    return clocks.callMetadata(method, startByMs).get(CLOCK_METADATA_KEY).join();
  }
  return { receive, stated };
}

describe("the clocks of the authority instances (P-139)", () => {
  it("translate a deadline with the latest reading of each instance", () => {
    const { receive, stated } = start();
    receive(10, "a=5000");
    receive(20, "b=90000");
    receive(30, "a=4000");
    expect(stated("UpdateSession", 1030)).toBe("b=91010,a=5000");
  });

  it("are limited to the eight instances that responded last", () => {
    const { receive, stated } = start();
    for (const id of "abcdefghai") receive(0, `${id}=0`);
    expect(stated("UpdateSession", 1)).toBe("c=1,d=1,e=1,f=1,g=1,h=1,a=1,i=1");
  });

  it("lose a reading that is ten minutes older than the newest", () => {
    const { receive, stated } = start();
    receive(0, "a=0");
    receive(600_000, "b=0");
    expect(stated("UpdateSession", 600_001)).toBe("b=1");
  });

  it("are read by other unary calls only if no reading is recent", () => {
    const { receive, stated } = start();
    expect(stated("GetSession")).toBe("?");
    receive(0, "a=0");
    expect(stated("GetSession")).toBe("");
    receive(1000, "malformed");
    expect(stated("GetSession")).toBe("?");
  });
});
