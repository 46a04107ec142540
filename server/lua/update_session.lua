#!lua
-- update_session: replaces the data or the idle timeout of live sessions under a version check, one
-- for each item of a batch.
--
-- KEYS[1]  head
-- KEYS[2…]  sessions
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3…]  as lib/batch.lua says. A command has partition, request, arguments, event; precondition
--          (absent: none), version (expected), invalidate, history (the earlier versions to keep), idle
--          (the new idle timeout in ms; absent to leave it), presented (a token digest, optional),
--          recoverable (true to change a recoverable or replaced session too, as updateSubject does),
--          costly (true if recent updates hold so much memory that they must give way to logins),
--          change (as lib/change_order.lua says, if all sessions of the subject change) with values (a digest), and
--          these binary values: facts (absent if unchanged); private (empty to delete the private
--          attributes, absent to leave them); held (the facts on which the change is based, if the
--          instance did not read them for this call), with held_in (the generation in which it did)
--
-- Returns {status, …} for each item
--   "UPDATED"    revision, the packed record; and if `presented` is the current token and the call
--                is no retry, the time of authentication and the token family, each empty if unknown,
--                and `touch_due_in`
--   "CONFLICT"   the version; nothing written. Also if the held facts are outdated
--   "NOT_LIVE"   the packed record; nothing written
--   "NOT_FOUND"  no such session, or it does not meet the precondition
--   "SUPERSEDED" the keys of `change` that it or a later one has written; nothing written
--   "REUSED"     the request id was used for something else
--
-- Without `invalidate`, an update that changes nothing writes nothing. Not allow-oom: facts may grow.

-- @include lib/base.lua

-- The command of the current item, which the libraries read.
local command

-- @include lib/batch.lua
-- @include lib/trail.lua
-- @include lib/log.lua
-- @include lib/audit.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/version.lua
-- @include lib/token_family.lua
-- @include lib/precondition.lua
-- @include lib/room.lua
-- @include lib/end.lua
-- @include lib/changed.lua
-- @include lib/change_order.lua
-- @include lib/request.lua
-- @include lib/update_count.lua

-- Returns the history with the current facts first, and without the oldest beyond `most`. An
-- entry is its version, its instant, the length of its facts, and these.
local function extend_history(s, earlier, most)
  local kept, bytes = 1, 0
  while kept < most and bytes < #earlier do
    local _, _, length, facts_at = struct.unpack('<ddI4', earlier, bytes + 1)
    kept, bytes = kept + 1, facts_at - 1 + length
  end
  return struct.pack('<ddI4', s.version, s.updated, #s.facts) .. s.facts .. string.sub(earlier, 1, bytes)
end

-- Returns the idle timeout within the session's ceiling, and that ceiling. The ceiling 0 marks a
-- changed timeout without a ceiling.
local function allowed_idle(s, wanted)
  local ceiling = tonumber(redis.call('HGET', s.key, 'idle_max') or 0)
  return ceiling > 0 and math.min(wanted, ceiling) or wanted, ceiling
end

-- Sets the idle timeout, and restarts it.
local function set_idle(s, idle, ceiling)
  s.idle, s.last = idle, now
  redis.call('HSET', s.key, 'idle', text(idle), 'idle_max', text(ceiling), 'last', text(now))
  -- The first release queued a session under the shorter name.
  local due = text(next_deadline(s))
  redis.call('ZADD', prefix .. 'x', 'XX', due, counted_member(s), due, deadlines_member(s))
end

local function updated(s, e, revision, presented)
  local reply = { 'UPDATED', revision, pack_record(s, e) }
  if presented == s.token then
    reply[4], reply[5], reply[6] = s.auth and text(s.auth) or '', find_family(s) or '', text(touch_due_in(s))
  end
  return reply
end

local function update_session(item, key)
  command = item
  local s, earlier = load_for_change(key, 'history')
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
  load_cutoffs(s)
  local e = judge(s)
  if known then
    if command.change then
      confirm(known[1])
    end
    return { 'UPDATED', known[1], pack_record(s, e) }
  end
  local awaits_successor = e and e.reason == 'replaced' and e.entity == 'user'
  if e and not (command.recoverable and (awaits_successor or select(2, retained_until(s, e)))) then
    return { 'NOT_LIVE', pack_record(s, e) }
  end
  local superseded = command.change and superseded_keys(s, command.change)
  if superseded then
    return { 'SUPERSEDED', superseded }
  end
  -- A failover can reuse a version, and a re-encryption keeps it.
  local is_outdated = command.held and (command.held_in ~= head.gen or ARGV[command.held] ~= s.facts)
  if s.version ~= command.version or is_outdated then
    return { 'CONFLICT', text(s.version) }
  end
  local facts, private = ARGV[command.facts], ARGV[command.private]
  if not (facts or command.idle or command.invalidate) then
    return updated(s, e, place(), command.presented)
  end
  if s.subject == '' or (command.costly and not command.recoverable) then
    require_room(ROOM_FOR_ROUTINE_CHANGES)
  end
  local history = facts and command.history > 0 and extend_history(s, earlier or '', command.history)
  local idle, ceiling
  if command.idle then
    idle, ceiling = allowed_idle(s, command.idle)
  end
  local is_shorter = idle and (s.idle == 0 or idle < s.idle)
  -- The token's digest is in no journal, so a journal's reader cannot guess the values.
  local proof = command.values and cjson.encode({ order = command.change.order, keys = command.change.keys,
    version = s.version + 1, digest = redis.sha1hex(s.token .. command.values) })
  local revision = command.change and append_changed(s, command.event, nil, 'subject_wide', proof or '1')
    or (command.invalidate or is_shorter) and append_changed(s, command.event, nil) or place()
  audit_session(s, { id = command.event, rev = revision })
  if idle then
    set_idle(s, idle, ceiling)
  end
  if history then
    redis.call('HSET', s.key, 'history', history)
  elseif facts and earlier then
    redis.call('HDEL', s.key, 'history')
  end
  if facts then
    s.facts, s.version = facts, s.version + 1
  end
  s.updated = now
  redis.call('HSET', s.key, 'facts', s.facts, 'version', version_text(s.version, s.facts), 'updated', text(now))
  if private == '' then
    redis.call('HDEL', s.key, 'private')
  elseif private then
    redis.call('HSET', s.key, 'private', private)
  end
  if command.change then
    record_order(s.id, command.change)
  end
  keep_time(0)
  remember('update', { revision })
  count_update()
  return updated(s, e, revision, command.presented)
end

require_head({ 'newest:audit', 'newest:routine', 'ends:routine', 'updates:0', 'updates:1' })
require_same_run()
return run_batch(KEYS, ARGV, update_session)
