#!lua flags=allow-oom
-- rotate_session: installs a successor token, or hands out the one that was installed.
--
-- KEYS[1]  head
-- KEYS[2]  session
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition, request, arguments, event; id, presented, trigger,
--          successor, nonce, recovery; harmless (true: reuse is refused like a late duplicate);
--          precondition (absent: none); and where facts are
--          raised: version (expected), aal, amr, auth (the ms since the authentication,
--          absent: as it was)
-- ARGV[4]  the new facts, where facts are raised
--
-- Returns {status, …}
--   "ROTATED"     nonce, successor, revision, the milliseconds for which the presented
--                 token stays valid, the packed record
--   "REFUSED"     outcome, the revision of the end if this call was the reuse, and the
--                 packed end if there is one
--   "CONFLICT"    the version; nothing written
--   "SUPERSEDED"  rotated before by this request, and its token cannot be handed out
--   "REUSED"      the request id was used for something else
--
-- Where Redis is nearly full (lib/room.lua), a rotation that would install a token is an error
-- and writes nothing.
--
-- lib/rotation.lua decides, and lib/token_reuse.lua tells a late duplicate from reuse.

-- @include lib/base.lua

local command = cjson.decode(ARGV[3])

-- @include lib/trail.lua
-- @include lib/log.lua
-- @include lib/audit.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/version.lua
-- @include lib/token_slots.lua
-- @include lib/token_family.lua
-- @include lib/usable_token.lua
-- @include lib/precondition.lua
-- @include lib/token_reuse.lua
-- @include lib/rotation.lua
-- @include lib/statistics.lua
-- @include lib/room.lua
-- @include lib/archive.lua
-- @include lib/end.lua
-- @include lib/revoke.lua
-- @include lib/changed.lua
-- @include lib/request.lua

-- A rotation adds an event, an entry of the audit trail and the record of its request. Refused,
-- it leaves the session as it is; what is reused is revoked all the same.
local ROOM = 0.95

local s = load_for_change(KEYS[2])
require_head(s and cutoff_fields(s) or {})
require_same_run()

local function refuse(outcome, e, revision)
  return { 'REFUSED', outcome, revision or '', e and pack_end(e) or '' }
end

local function hand_out(nonce, successor, revision)
  local kind, left = find_token(s, command.presented)
  return { 'ROTATED', nonce, successor, revision, text(kind == 'previous' and left or 0), pack_record(s, nil) }
end

if is_foreign(s, command.precondition) then
  return refuse('not-found')
end
local known = recall('rotate')
if known then
  if known.reused then
    return { 'REUSED' }
  end
  if not s or not is_usable(s, known[2]) then
    return { 'SUPERSEDED' }
  end
  confirm(known[3])
  return hand_out(known[1], known[2], known[3])
end
if not s then
  return refuse('not-found')
end
local kind, ended_at = find_token(s, command.presented)
if kind == 'unknown' then
  return refuse('not-found')
end
local e = judge(s)
if e then
  return refuse(e.outcome, e)
end
local decision = decide_rotation(kind, ended_at, command.trigger)
if decision == 'late-duplicate' or (decision == 'reuse' and command.harmless) then
  return refuse('rotated')
end
if decision == 'reuse' then
  e = revoke(s, { reason = 'token-reuse', entity = 'system' }, command.event)
  return refuse('revoked', e, e.revision)
end

local v = redis.call('HMGET', s.key, 'prev', 'prev_until', 'retired', 'nonce', 'rotated', 'grace')
if decision == 'hand-out' then
  return hand_out(v[4], s.token, v[5])
end
if command.version and s.version ~= command.version then
  return { 'CONFLICT', text(s.version) }
end

require_room(s.subject == '' and ROOM_FOR_ROUTINE_CHANGES or ROOM)
local revision = append_changed(s, command.event, command.trigger)
audit_session(s, { id = command.event, rev = revision })
local former, ended, family = { prev = v[1], prev_until = v[2], retired = v[3] }, nil, find_family(s)
if decision == 'install-with-grace' then
  redis.call('HSET', s.key, 'prev', s.token, 'prev_until', text(now + tonumber(v[6])),
    'nonce', command.nonce, 'rotated', revision)
else
  ended, family = s.token, revision
  redis.call('HDEL', s.key, 'prev', 'prev_until', 'nonce', 'rotated')
end
local retired = retire_tokens(former, ended)
s.token, s.updated = command.successor, now
redis.call('HSET', s.key, 'token', s.token, 'updated', text(now), 'retired', retired)
if family then
  redis.call('HSET', s.key, 'family', write_family(family, s.token))
end
-- With the token goes the secret that was handed out beside it.
if command.recovery then
  redis.call('HSET', s.key, 'recovery', command.recovery)
else
  redis.call('HDEL', s.key, 'recovery')
end
if command.version then
  s.facts, s.version = ARGV[4], s.version + 1
  redis.call('HSET', s.key, 'facts', s.facts, 'version', version_text(s.version, s.facts), 'aal', text(command.aal), 'amr', command.amr)
  if command.auth then
    s.auth = math.max(0, now - command.auth)
    redis.call('HSET', s.key, 'auth', text(s.auth))
  end
end
remember('rotate', { command.nonce, s.token, revision })
return hand_out(command.nonce, s.token, revision)
