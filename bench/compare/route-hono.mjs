import { coatcheck } from "@coatcheck/client/fetch";
import { createAdaptorServer } from "@hono/node-server";
import { Hono } from "hono";
import { jwt } from "hono/jwt";

import { cookieToken, guard, secret, sessions } from "./route-guards.mjs";
import { serve } from "./serve.mjs";

const app = new Hono();

const guards = {
  bare: () => [],
  floor: () => [
    async (context, next) => {
      const { kind } = await sessions.validate(cookieToken(context.req.header("cookie")));
      context.header("cache-control", "no-store");
      return kind === "valid" ? await next() : context.body(null, 401);
    },
  ],
  adapter() {
    const auth = coatcheck(sessions);
    app.use(auth);
    return [auth.require()];
  },
  jwt: () => [jwt({ secret, alg: "HS256" })],
};

app.get("/me", ...guards[guard](), (context) => context.text("OK"));

serve(createAdaptorServer(app));
