# The authority as a container: docker build -f server/Dockerfile -t coatcheck .

# Any base with a shell, npm and Node 26 or later.
ARG BASE_IMAGE=docker.io/library/node:26-bookworm-slim

FROM ${BASE_IMAGE} AS base
WORKDIR /coatcheck
COPY package.json package-lock.json ./
COPY proto/package.json proto/
COPY client/package.json client/
COPY server/package.json server/
# COPY keeps the modes that the umask gave the clone, but the image's user must read every file. The
# last stage therefore copies only from stages that have set the modes.
RUN chmod -R go=rX .

FROM base AS build
# Without tools/package.json, the development dependencies are only those of the build.
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY tsconfig.json ./
COPY proto proto
COPY client client
COPY server server
COPY scripts scripts
RUN node_modules/.bin/tsc --build --noCheck server && node scripts/embed.mjs \
  && chmod -R go=rX proto client server

FROM base AS runtime-modules
# Express and Fastify are optional peers of the SDK as well as development dependencies, so npm
# leaves them out only if both kinds are omitted.
RUN npm ci --ignore-scripts --no-audit --no-fund --omit=dev --omit=optional

FROM ${BASE_IMAGE}
LABEL org.opencontainers.image.title=coatcheck org.opencontainers.image.licenses=Apache-2.0
ENV NODE_ENV=production
# Listen on every interface of the container. This requires TLS, or COATCHECK_DANGEROUS_PLAINTEXT=1
# on a trusted network.
ENV COATCHECK_LISTEN=0.0.0.0:7443
WORKDIR /coatcheck
COPY --from=runtime-modules /coatcheck ./
COPY --from=build /coatcheck/proto/dist proto/dist
COPY --from=build /coatcheck/proto/descriptors.binpb proto/descriptors.binpb
# The SDK is needed by `coatcheck probe` and `coatcheck edge`.
COPY --from=build /coatcheck/client/dist client/dist
COPY --from=build /coatcheck/server/dist server/dist
COPY --from=build /coatcheck/server/edge server/edge
COPY --from=build /coatcheck/server/lua server/lua
COPY --from=build /coatcheck/server/host server/host
COPY --from=build /coatcheck/server/redis server/redis
COPY --from=build /coatcheck/server/LICENSE ./

WORKDIR /coatcheck/server
# The flag stops SIGUSR1 from opening a debugger before the server has installed its own handler.
# Without `--`, Node would take an --env-file among the arguments for its own option.
RUN printf '#!/bin/sh\nexec node --disable-sigusr1 -- %s "$@"\n' "$PWD/dist/cli/coatcheck.js" \
  > /usr/local/bin/coatcheck && chmod 755 /usr/local/bin/coatcheck
# A new volume for the revocation journal inherits the owner of its mount point.
RUN install -d -o 1000 -g 1000 /var/lib/coatcheck
# The user `node` of the default base. Kubernetes can verify runAsNonRoot only for a number.
USER 1000:1000
EXPOSE 7443
# Check liveness and not readiness, so that a Redis outage does not restart every instance.
HEALTHCHECK --interval=10s --timeout=4s --start-period=10s --retries=3 \
  CMD ["node", "dist/cli/health.js", "liveness"]
CMD ["node", "--disable-sigusr1", "dist/main.js"]
