#!lua
-- update_session: replaces the facts or the idle timeout of a live session under a version check.
--
-- KEYS[1]  head
-- KEYS[2]  session
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition, request, arguments, event; precondition (absent: none),
--          version (expected), invalidate, history (the earlier versions to keep), idle (the
--          new idle timeout in ms; absent to leave it), presented (a token digest, optional)
-- ARGV[4]  the new facts; absent where nothing changes
-- ARGV[5]  the new private attributes; empty to delete them, absent to leave them
--
-- Returns {status, …}
--   "UPDATED"    revision, the packed record; and if `presented` is the current token and the call
--                is no retry, the time of authentication and the token family, each empty if unknown
--   "CONFLICT"   the version; nothing written
--   "NOT_LIVE"   the packed record; nothing written
--   "NOT_FOUND"  no such session, or it does not meet the precondition
--   "REUSED"     the request id was used for something else
--
-- An update that changes nothing writes nothing. Not allow-oom: facts may grow.

-- @include lib/base.lua

local command = cjson.decode(ARGV[3])

-- @include lib/trail.lua
-- @include lib/log.lua
-- @include lib/audit.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/version.lua
-- @include lib/token_family.lua
-- @include lib/precondition.lua
-- @include lib/end.lua
-- @include lib/changed.lua
-- @include lib/request.lua

-- Puts the facts that are about to be replaced before the earlier ones, and drops the oldest. An
-- entry is its version, its instant, the length of its facts, and these.
local function keep_history(s, most)
  if most == 0 then
    redis.call('HDEL', s.key, 'history')
    return
  end
  local earlier = redis.call('HGET', s.key, 'history') or ''
  local kept, bytes = 1, 0
  while kept < most and bytes < #earlier do
    local _, _, length, facts_at = struct.unpack('<ddI4', earlier, bytes + 1)
    kept, bytes = kept + 1, facts_at - 1 + length
  end
  local entry = struct.pack('<ddI4', s.version, s.updated, #s.facts) .. s.facts
  redis.call('HSET', s.key, 'history', entry .. string.sub(earlier, 1, bytes))
end

-- Sets the idle timeout within the session's ceiling, and restarts it. Returns true if it is shorter
-- than before. `idle_max` is the ceiling. Its value 0 marks a changed timeout without a ceiling.
local function set_idle(s, wanted)
  local ceiling = tonumber(redis.call('HGET', s.key, 'idle_max') or 0)
  local idle = ceiling > 0 and math.min(wanted, ceiling) or wanted
  local is_shorter = s.idle == 0 or idle < s.idle
  s.idle, s.last = idle, now
  redis.call('HSET', s.key, 'idle', text(idle), 'idle_max', text(ceiling), 'last', text(now))
  -- The first release queued a session under the shorter name.
  local due = text(next_deadline(s))
  redis.call('ZADD', prefix .. 'x', 'XX', due, counted_member(s), due, deadlines_member(s))
  return is_shorter
end

local function updated(s, revision, presented)
  local reply = { 'UPDATED', revision, pack_record(s, nil) }
  if presented == s.token then
    reply[4], reply[5] = s.auth and text(s.auth) or '', find_family(s) or ''
  end
  return reply
end

local s = load_session(KEYS[2])
require_head(s and cutoff_fields(s) or {})
require_same_run()
if is_foreign(s, command.precondition) then
  return { 'NOT_FOUND' }
end
local known = recall('update')
if known and known.reused then
  return { 'REUSED' }
end
if not s then
  return { 'NOT_FOUND' }
end
local e = judge(s)
if known then
  return { 'UPDATED', known[1], pack_record(s, e) }
end
if e then
  return { 'NOT_LIVE', pack_record(s, e) }
end
if s.version ~= command.version then
  return { 'CONFLICT', text(s.version) }
end
if not (ARGV[4] or command.idle) then
  return updated(s, place(), command.presented)
end
local revision = place()
local is_shorter = command.idle and set_idle(s, command.idle)
if command.invalidate or is_shorter then
  revision = append_changed(s, command.event, nil)
end
audit_session(s, { id = command.event, rev = revision })
if ARGV[4] then
  keep_history(s, command.history)
  s.facts, s.version = ARGV[4], s.version + 1
end
s.updated = now
redis.call('HSET', s.key, 'facts', s.facts, 'version', version_text(s.version, s.facts), 'updated', text(now))
if ARGV[5] == '' then
  redis.call('HDEL', s.key, 'private')
elseif ARGV[5] then
  redis.call('HSET', s.key, 'private', ARGV[5])
end
redis.call('HSET', head_key, 'now', text(now))
remember('update', { revision })
return updated(s, revision, command.presented)
