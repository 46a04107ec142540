# Two replicas of the authority on one Redis, to run Coatcheck on one machine:
#
#   docker compose up --build        (or docker-compose)
#
# The replicas listen on 127.0.0.1:7443 and 127.0.0.1:7444. Set REDIS_PASSWORD, to letters and
# digits, in the environment or in a file `.env` beside this one; the default is for trying out.
#
# The profile `observability` adds Grafana on 127.0.0.1:3000, Prometheus on 9090 and Jaeger on 16686:
#
#   OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://jaeger:4318/v1/traces \
#     docker compose --profile observability up --build

x-authority: &authority
  build:
    context: .
    dockerfile: server/Dockerfile
  image: coatcheck
  environment:
    COATCHECK_REDIS_URL: "redis://:${REDIS_PASSWORD:-for-trying-out}@redis:6379"
    # The replicas have no certificate here. What they say in clear stays inside the network of
    # this file, and the published ports are on loopback. Anywhere else, give them TLS instead.
    COATCHECK_DANGEROUS_PLAINTEXT: "1"
    # This port is not published.
    COATCHECK_METRICS_LISTEN: "0.0.0.0:9464"
    OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: "${OTEL_EXPORTER_OTLP_TRACES_ENDPOINT:-}"
  depends_on:
    redis:
      condition: service_healthy
  healthcheck:
    # Readiness: Redis is there and takes writes. The image's own check is liveness.
    test: ["CMD", "node", "dist/cli/health.js"]
    interval: 5s
    timeout: 4s
    start_period: 10s
    retries: 3
  # The drain takes up to 25 s.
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
    image: redis:7-alpine
    user: redis
    environment:
      # redis-cli reads the password from this name.
      REDISCLI_AUTH: "${REDIS_PASSWORD:-for-trying-out}"
    # The password goes through a file: arguments are there for every process to read.
    #
    # noeviction: an evicted session would be a silent logout, an evicted log a lost revocation.
    # hash-max-listpack-value: facts are longer than the default, 64 bytes, and a session would
    # become a hash table, which takes more memory.
    # AOF with its default, everysec: a power cut loses about the last two seconds, revocations
    # too. So may a killed process: while the disk is busy, Redis holds its writes back for up
    # to two seconds. appendfsync always closes both, at the cost shown in docs/performance.md.
    command:
      - sh
      - -c
      - >-
        umask 077
        && printf 'requirepass %s\n' "$$REDISCLI_AUTH" > /tmp/redis.conf
        && exec redis-server /tmp/redis.conf
        --dir /data
        --appendonly yes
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
    ports:
      - "127.0.0.1:7443:7443"

  authority-b:
    <<: *authority
    ports:
      - "127.0.0.1:7444:7443"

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
      # Everybody on this machine may look, and nobody can log in.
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
      # For the spans of services on this machine.
      - "127.0.0.1:4318:4318"

volumes:
  redis-data:
