import { coatcheck } from "@coatcheck/client/express";
import express from "express";
import { expressjwt } from "express-jwt";

import { cookieToken, guard, secret, sessions } from "./route-guards.mjs";
import { serve } from "./serve.mjs";

const app = express();

const guards = {
  bare: () => [],
  floor: () => async (request, response, next) => {
    const { kind } = await sessions.validate(cookieToken(request.headers.cookie));
    response.setHeader("cache-control", "no-store");
    if (kind === "valid") next();
    else response.sendStatus(401);
  },
  adapter() {
    const auth = coatcheck(sessions);
    app.use(auth);
    return auth.require();
  },
  jwt: () => expressjwt({ secret, algorithms: ["HS256"] }),
};

app.get("/me", guards[guard](), (_request, response) => {
  response.sendStatus(200);
});

serve(app);
