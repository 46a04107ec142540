# Two authority instances and one Redis, to run Coatcheck on one machine:
#
#   docker compose up --build        (or docker-compose)
#
# The instances listen on 127.0.0.1:7443 and 127.0.0.1:7444. Set REDIS_PASSWORD (letters and digits
# only) in the environment or in a `.env` file in this directory. The default is only for trials.
# REDIS_MAXMEMORY sets Redis's memory limit, which is 1gb by default.
#
# The profile `observability` adds Grafana on 127.0.0.1:3000, Prometheus on 9090 and Jaeger on
# 16686:
#
#   OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://jaeger:4318/v1/traces \
#     docker compose --profile observability up --build
#
# Prometheus and Grafana read files of this clone as their own users. If your umask hides files from
# other users, first run:
#
#   chmod -R a+rX server/observability

x-authority: &authority
  image: coatcheck
  environment:
    COATCHECK_REDIS_URL: "redis://:${REDIS_PASSWORD:-for-trying-out}@redis:6379"
    # Declares a single node, so that a backup is not taken for a lost Redis replica.
    COATCHECK_REDIS_REPLICAS: "0"
    # The instances have no TLS certificates. Their plaintext traffic stays in the Compose network,
    # and the published ports are on loopback. Configure TLS for any other deployment.
    COATCHECK_DANGEROUS_PLAINTEXT: "1"
    COATCHECK_JOURNAL_DIR: /var/lib/coatcheck/journal
    # These two ports are not published.
    COATCHECK_HEALTH_LISTEN: "127.0.0.1:7453"
    COATCHECK_METRICS_LISTEN: "0.0.0.0:9464"
    OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: "${OTEL_EXPORTER_OTLP_TRACES_ENDPOINT:-}"
  depends_on:
    redis:
      condition: service_healthy
  healthcheck:
    # Requests /readyz: Redis is reachable and accepts writes. The image's default checks liveness.
    test: ["CMD", "node", "dist/cli/health.js"]
    interval: 5s
    timeout: 4s
    start_period: 10s
    retries: 3
  # A graceful shutdown takes up to 25 s.
  stop_grace_period: 30s
  restart: unless-stopped
  read_only: true
  cap_drop: ["ALL"]
  security_opt: ["no-new-privileges:true"]

x-observability: &observability
  profiles: ["observability"]
  restart: unless-stopped
  cap_drop: ["ALL"]
  security_opt: ["no-new-privileges:true"]

services:
  redis:
    # Compose uses a cached image of any age, and the authority refuses vulnerable Redis releases.
    # The tag therefore names a patch release.
    image: redis:7.4.12-alpine
    user: redis
    environment:
      # redis-cli reads the password from this variable.
      REDISCLI_AUTH: "${REDIS_PASSWORD:-for-trying-out}"
    # The password is passed in a file, because other processes can read command-line arguments.
    #
    # maxmemory: the authority refuses logins near this limit, which leaves memory for revocations.
    # noeviction: evicting a session would log its user out, and evicting the log would lose
    # revocations.
    # hash-max-listpack-value: session data is longer than the default of 64 bytes, so Redis would
    # store each session as a hash table, which takes more memory.
    # appendonly: with the default appendfsync everysec, a power cut loses about the last two
    # seconds of writes, including revocations. So can a killed process, because Redis delays its
    # writes for up to two seconds while the disk is busy. appendfsync always prevents both losses,
    # at the cost shown in docs/performance.md.
    # save: one snapshot an hour is enough beside the append-only file.
    # stop-writes-on-bgsave-error: by default, one failed snapshot would stop logouts.
    command:
      - sh
      - -c
      - >-
        umask 077
        && printf 'requirepass %s\n' "$$REDISCLI_AUTH" > /tmp/redis.conf
        && exec redis-server /tmp/redis.conf
        --dir /data
        --appendonly yes
        --save 3600 1
        --stop-writes-on-bgsave-error no
        --maxmemory ${REDIS_MAXMEMORY:-1gb}
        --maxmemory-policy noeviction
        --hash-max-listpack-value 2048
    volumes:
      - redis-data:/data
    healthcheck:
      test: ["CMD-SHELL", "redis-cli ping | grep -q PONG"]
      interval: 2s
      timeout: 2s
      retries: 15
    stop_grace_period: 30s
    restart: unless-stopped
    cap_drop: ["ALL"]
    security_opt: ["no-new-privileges:true"]

  authority-a:
    <<: *authority
    # Only this service builds the image. Compose builds in parallel, and two builds of one tag can
    # fail with "already exists".
    build:
      context: .
      dockerfile: server/Dockerfile
    ports:
      - "127.0.0.1:7443:7443"
    volumes:
      - journal-a:/var/lib/coatcheck

  authority-b:
    <<: *authority
    # No registry has the image. The dependency builds it if a command names only this service.
    pull_policy: never
    depends_on:
      redis:
        condition: service_healthy
      authority-a:
        condition: service_started
    ports:
      - "127.0.0.1:7444:7443"
    volumes:
      - journal-b:/var/lib/coatcheck

  prometheus:
    <<: *observability
    image: prom/prometheus:v3.5.0
    volumes:
      - ./server/observability:/etc/prometheus:ro
    ports:
      - "127.0.0.1:9090:9090"

  grafana:
    <<: *observability
    image: grafana/grafana:12.1.0
    environment:
      # Anyone on this machine can view the dashboard, and logging in is disabled.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_BASIC_ENABLED: "false"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/coatcheck/dashboard.json
    volumes:
      - ./server/observability/dashboard.json:/etc/coatcheck/dashboard.json:ro
      - ./server/observability/grafana-dashboards.yml:/etc/grafana/provisioning/dashboards/coatcheck.yml:ro
      - ./server/observability/grafana-datasources.yml:/etc/grafana/provisioning/datasources/coatcheck.yml:ro
    ports:
      - "127.0.0.1:3000:3000"

  jaeger:
    <<: *observability
    image: jaegertracing/jaeger:2.9.0
    ports:
      - "127.0.0.1:16686:16686"
      # The OTLP port, to which services on this machine can send their spans.
      - "127.0.0.1:4318:4318"

volumes:
  redis-data:
  journal-a:
  journal-b:
