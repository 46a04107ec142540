// A gRPC service with a unary and a streaming method.

import { setTimeout as sleep } from "node:timers/promises";

import { coatcheckOf, sendStream } from "@coatcheck/client/grpc";
import type { ServerWritableStream } from "@grpc/grpc-js";

import { serve, unary } from "./grpc.ts";

interface Balance {
  user: string;
  cents: number;
}

function balanceOf(user = ""): Balance {
  return { user, cents: 1200 };
}

export const handlers = {
  GetBalance: unary((call) => balanceOf(coatcheckOf(call).session?.subject)),
  WatchBalance(call: ServerWritableStream<object, Balance>): void {
    sendStream(call, async function* (signal) {
      for (;;) {
        yield balanceOf(coatcheckOf(call).session?.subject);
        await sleep(1_000, undefined, { signal });
      }
    });
  },
};

if (import.meta.main) await serve("billing", handlers);
