import { coatcheck } from "@coatcheck/client/fastify";
import fastifyJwt from "@fastify/jwt";
import { fastify } from "fastify";

import { cookieToken, guard, secret, sessions } from "./route-guards.mjs";
import { serve } from "./serve.mjs";

const app = fastify();

const guards = {
  bare: () => ({}),
  floor: () => ({
    async preHandler(request, reply) {
      const { kind } = await sessions.validate(cookieToken(request.headers.cookie));
      reply.header("cache-control", "no-store");
      if (kind !== "valid") await reply.code(401).send();
    },
  }),
  async adapter() {
    const auth = coatcheck(sessions);
    await app.register(auth);
    return { preHandler: auth.require() };
  },
  async jwt() {
    await app.register(fastifyJwt, { secret });
    return { onRequest: async (request) => await request.jwtVerify() };
  },
};

app.get("/me", await guards[guard](), () => "OK");

await app.ready();
serve(app.server);
