#!/bin/sh
# Operates one host of a setup from `coatcheck init --addresses`. Keep it in that host's directory,
# and run it as root or as the owner of data/. It needs redis-cli and coatcheck on the PATH.
set -eu

# The longest pause of writes. It is below the vote window and down-after-milliseconds, both 5 s.
PAUSE_MS=4000
# A failover starts only this early in a pause, so that the promotion ends within it.
CATCH_UP_MS=2000
# How long the script looks for a promoted replica. After that, only Sentinel demotes the old primary.
PROMOTION_MS=10000

usage() {
  cat >&2 <<'END'
Usage: sh host.sh <command>

  backup <file>    write a snapshot of this host's Redis node to a file
  step-down        wait until this host may stop, and move the Redis primary to another host
  join             before a replacement's first start, make its Redis node a replica
  sentinel <args>  send SENTINEL <args> to this host's Sentinel
  admin <command>  send a command to this host's Redis node, with admin's password in REDISCLI_AUTH
END
  exit 2
}

fail() {
  printf '%s\n' "$*" >&2
  exit 1
}

# setting <name> <file>: prints the last value, without the quotes and escapes that Redis adds.
setting() { env printf '%b\n' "$(sed -n "s/^$1 //p" "$2" | tail -n 1 | sed 's/^"\(.*\)"$/\1/; s/\\"/"/g')"; }

port_in() { { setting port "$1" && setting tls-port "$1"; } | grep '^[1-9]' | tail -n 1; }

# cli <user> <password> <host> <port> <command...>: other users cannot see the password.
cli() (
  user=$1 secret=$2 host=$3 port=$4
  shift 4
  [ "$has_tls" != yes ] || set -- --tls --cacert "$ca_file" --cert "$cert_file" --key "$key_file" "$@"
  REDISCLI_AUTH=$secret timeout "$reply_seconds" redis-cli -e --raw -h "$host" -p "$port" --user "$user" "$@"
)

as_sentinel() { cli sentinel "$sentinel_password" "$@"; }
sentinel() { as_sentinel "$address" "$sentinel_port" SENTINEL "$@"; }
node() { as_sentinel "$address" "$redis_port" "$@"; }
as_backup() { cli backup "$password" "$address" "$redis_port" "$@"; }

# await <seconds> <error> <command...>: repeats the command until it succeeds.
await() {
  end=$(($(date +%s) + $1)) error=$2
  shift 2
  until output=$("$@" 2>&1); do
    [ "$(date +%s)" -lt "$end" ] || fail "$error $output"
    sleep 1
  done
}

now_ms() { echo $(($(date +%s%N) / 1000000)); }
is_before() { [ "$(now_ms)" -lt "$1" ]; }

# poll <time in ms> <command...>: repeats the command quickly until it succeeds or that time has passed.
poll() {
  deadline=$1
  shift
  until "$@"; do
    is_before "$deadline" || return 1
    sleep 0.01
  done
}

# version_of <host> <port>: prints "7.2.". Valkey's own version follows the one that it is compatible with.
version_of() {
  as_sentinel "$@" INFO server | sed -En 's/^(redis|valkey)_version:([0-9]+\.[0-9]+\.).*/\2/p' | tail -n 1
}

is_saved() { as_backup INFO persistence | grep -q '^rdb_bgsave_in_progress:0'; }

backup() {
  [ ! -d "$1" ] || fail "$1 is a directory. Name a file."
  partial=$(mktemp -- "$1.XXXXXX") || fail "Cannot write $1."
  trap 'rm -f -- "$partial"' EXIT
  password=$(cat "$home/secrets/redis-backup.password")
  state=$(as_backup INFO replication) || fail "Cannot reach Redis. $state"
  case $state in
    *master_link_status:down*) fail "This Redis replica is not in sync. Use another host." ;;
    *role:master*connected_slaves:0*) fail "This primary has no replica, so it may have been replaced." ;;
  esac
  await 600 "Redis did not start a snapshot." as_backup BGSAVE
  await 3600 "Redis did not finish the snapshot." is_saved
  as_backup INFO persistence | grep -q '^rdb_last_bgsave_status:ok' ||
    fail "Redis could not write the snapshot. Its log says why."
  cat "$data/dump.rdb" >"$partial"
  sync -- "$partial"
  mv -T -- "$partial" "$1"
}

find_primary() { primary=$(sentinel GET-MASTER-ADDR-BY-NAME main | paste -sd ' '); }
is_primary() { find_primary && [ "${primary% *}" = "$address" ]; }
# Not the opposite of is_primary, because Sentinel may not answer.
is_primary_elsewhere() { find_primary && [ -n "$primary" ] && [ "${primary% *}" != "$address" ]; }

# Such a node may be unable to load a full copy until it is upgraded, for which it has to stop.
is_older_replica() {
  node ROLE | grep -qx slave && ours=$(version_of "$address" "$redis_port") &&
    theirs=$(version_of "${primary% *}" "${primary#* }") && [ -n "$ours" ] &&
    ! printf '%s\n' "$theirs" "$ours" | sort -CV
}

is_redundant() {
  find_primary
  online=$(as_sentinel "${primary% *}" "${primary#* }" INFO replication | grep state=online) || true
  echo "Redis replicas in sync: $(printf %s "$online" | grep -c .) of 2."
  report=$(coatcheck doctor --env "$variables" 2>&1) || true
  printf '%s\n' "$report" | grep -v '^ok ' || true
  printf '%s\n' "$report" | grep -q '^ok  *single-loss' || return 1
  [ "$(printf %s "$online" | grep -c .)" -ge 2 ] ||
    { is_older_replica && printf %s "$online" | grep -qvF "ip=$address,"; }
}

is_replica() { is_primary_elsewhere && { node ROLE | grep -qx connected || is_older_replica; }; }

# Redis checks the permissions when it queues a command. Without EXEC, it runs none.
lacks_pause() { printf '%s\n' MULTI 'CLIENT PAUSE 0 WRITE' 'CLIENT UNPAUSE' | node 2>&1 | grep -q NOPERM; }

# Without a pause, a failover loses the writes of its last second. A replica's host needs no failover.
require_pause() {
  lacks_pause || return 0
  ! is_primary_elsewhere || return 0
  fail "Do not stop this host yet. The Redis user sentinel lacks the permissions to pause writes,
so moving the primary would lose the last ones. Nothing has changed.
Grant them on each host, with the password of the Redis user admin in REDISCLI_AUTH, and run step-down again:
  sh host.sh admin ACL SETUSER sentinel '+client|pause' '+client|unpause' && sh host.sh admin ACL SAVE
Also add both to host-*/secrets/users.acl where you ran init, from which you replace hosts."
}

have_offset() {
  printf '%s\n' "$replicas" | while read -r host port _; do
    reached=$(as_sentinel "$host" "$port" ROLE | sed -n 5p)
    [ "${reached:--1}" -ge "$offset" ] || exit 1
  done
}

# catch_up <time in ms>: waits until each replica has what the primary has written so far.
catch_up() {
  role=$(node ROLE) || return 1
  offset=$(printf '%s\n' "$role" | sed -n 2p)
  replicas=$(printf '%s\n' "$role" | tail -n +3 | paste - - -)
  [ "$(printf %s "$replicas" | grep -c .)" -ge 2 ] && poll "$1" have_offset && is_before "$1"
}

# Asks the replicas, because Sentinel names the new primary a second later. Even a paused primary
# pings its replicas every ten seconds, and a ping after the promotion forces a full copy.
follow_successor() {
  printf '%s\n' "$replicas" | {
    while read -r host port _; do
      # The promotion closes the replica's connections.
      [ "$(as_sentinel "$host" "$port" ROLE 2>/dev/null | head -n 1)" != master ] || break
    done
    [ -n "$host" ] && node REPLICAOF "$host" "$port"
  } >/dev/null
}

resume_and_fail() {
  node CLIENT UNPAUSE >/dev/null
  fail "$@"
}

# Pauses writes for one failover. If the script is killed, Redis ends the pause by itself.
switch_over() (
  reply_seconds=2
  # In TILT mode, Sentinel accepts a failover, but starts it up to 30 s later.
  as_sentinel "$address" "$sentinel_port" INFO sentinel | grep -q '^sentinel_tilt:0' ||
    fail "This host's Sentinel is down or in TILT mode."
  is_primary || fail "This host's Sentinel does not name it as the primary."
  catch_up $(($(now_ms) + CATCH_UP_MS)) || fail "A Redis replica lags behind the primary."
  # After Ctrl-C or a lost terminal, finish: ending the pause early would lose writes.
  trap '' HUP INT PIPE TERM
  start=$(now_ms)
  node CLIENT PAUSE "$PAUSE_MS" WRITE >/dev/null || resume_and_fail "Redis did not pause writes."
  catch_up $((start + CATCH_UP_MS)) || resume_and_fail "A Redis replica lags behind the primary."
  # After a timeout (124), Sentinel may still start the failover.
  reply=$(sentinel FAILOVER main 2>&1) || [ $? = 124 ] || resume_and_fail "Sentinel refused the failover: $reply"
  poll $((start + PROMOTION_MS)) follow_successor ||
    fail "Sentinel has not promoted a replica. If it still does, the last writes can be lost."
  is_before $((start + PAUSE_MS)) ||
    echo "Warning: the failover ended after the pause, so the last writes may be lost." >&2
  node CLIENT UNPAUSE >/dev/null
  node CONFIG REWRITE >/dev/null || echo "Warning: Redis could not save its new role in $redis_conf." >&2
)

hand_over() {
  for try in 1 2 3; do
    if is_primary_elsewhere || switch_over; then return; fi
    [ "$try" = 3 ] || { echo "Trying again in 30 s." >&2 && sleep 30; }
  done
  fail "Do not stop this host yet. It could not hand over the Redis primary in three tries."
}

step_down() {
  echo "Waiting until the other two hosts can serve alone."
  await 120 "Do not stop this host yet." is_redundant
  require_pause
  hand_over
  await 300 "Do not stop this host yet. Its Redis node is not a replica in sync." is_replica
  await 120 "Do not stop this host yet." is_redundant
  echo "This host may stop now."
}

admin() {
  [ -n "${REDISCLI_AUTH-}" ] || fail "Export REDISCLI_AUTH with the password of the Redis user admin."
  cli admin "$REDISCLI_AUTH" "$address" "$redis_port" "$@"
}

join() {
  if [ -e "$data/appendonlydir" ] || [ -n "$(ls -A -I lost+found "$home/data/journal-$number")" ]; then
    fail "This directory has been in use. Copy host-$number again from where you ran init."
  fi
  # The URL is redis+sentinel://user:@host:port,host:port,host:port/main.
  named=$(sed -n 's|^COATCHECK_REDIS_URL=.*@\(.*\)/main.*|\1|p' "$variables" | tr -d '[]' | tr , '\n' |
    while read -r other; do
      [ "${other%:*}" != "$address" ] || continue
      reply=$(as_sentinel "${other%:*}" "${other##*:}" SENTINEL GET-MASTER-ADDR-BY-NAME main) || continue
      printf '%s\n' "$reply" | paste -sd ' '
    done)
  primary=$(printf '%s\n' "$named" | uniq -d)
  if [ -z "$primary" ] || [ "${primary% *}" = "$address" ]; then
    fail "Both other Sentinels must name another host as the primary, but they name: ${named:-none}"
  fi
  theirs=$(version_of "${primary% *}" "${primary#* }")
  redis-server --version | grep -qF " v=$theirs" ||
    echo "Warning: the primary runs version ${theirs}x. An older node may be unable to follow a newer one." >&2
  sed -i -e "1i replicaof $primary" -e '/^replicaof /d' "$redis_conf"
  sed -i -e "s/^sentinel monitor main .*/sentinel monitor main $primary 2/" \
    -e '/^sentinel known-replica /d' "$sentinel_conf"
  echo "This host will start as a replica of $primary."
}

case ${1-}:$# in backup:2 | step-down:1 | join:1 | sentinel:[2-9] | admin:[2-9] | admin:[1-9][0-9]) ;; *) usage ;; esac

command -v redis-cli >/dev/null || fail "redis-cli is not on the PATH. With Valkey, link it to valkey-cli."
home=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd)
for variables in "$home"/authority-[123].env; do number=${variables##*-} number=${number%.env}; done
data=$home/data/redis-$number
redis_conf=$data/redis.conf
sentinel_conf=$data/sentinel.conf
[ -r "$redis_conf" ] || fail "Cannot read $redis_conf. Run this in a host's directory, as root."
# The settings are read once, because each call counts while writes are paused.
address=$(setting replica-announce-ip "$redis_conf")
redis_port=$(port_in "$redis_conf")
sentinel_port=$(port_in "$sentinel_conf")
sentinel_password=$(setting 'sentinel auth-pass main' "$sentinel_conf")
has_tls=$(setting tls-replication "$redis_conf")
ca_file=$(setting tls-ca-cert-file "$redis_conf")
cert_file=$(setting tls-cert-file "$redis_conf")
key_file=$(setting tls-key-file "$redis_conf")
reply_seconds=15

case $1 in
  backup) backup "$2" ;;
  step-down) step_down ;;
  join) join ;;
  sentinel) shift && sentinel "$@" ;;
  admin) shift && admin "$@" ;;
esac
