#!lua flags=allow-oom
-- reap_sessions: writes the ends of sessions, deletes records whose retention is over, and
-- cutoffs that cover nothing any more. It also ages the audit trails and the revocation log.
--
-- KEYS[1]  head
-- ARGV[1]  JSON: limit, the most sessions to look at; audit_limit, the most entries to delete of
--          each audit trail; audit_retention, how long those are kept, in ms; audit_max, how many;
--          log_retention, how long the events of the log are kept, in ms
--
-- Returns the number of sessions it looked at, or of entries if those are more.
--
-- The queue `x` holds each session with the next instant at which something can
-- happen to it. A use moves that instant without telling the queue, so the record is
-- read again here and a session that is still alive gets a new one. The member
-- names the subject too, and the tenant while the session counts for it: where the
-- key's TTL came first, its id can still be taken out of the index and the count.

-- @include lib/base.lua

local command = cjson.decode(ARGV[1])

-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/index.lua
-- @include lib/statistics.lua
-- @include lib/room.lua
-- @include lib/archive.lua
-- @include lib/end.lua
-- @include lib/recovery.lua
-- @include lib/label.lua
-- @include lib/trail.lua
-- @include lib/legacy_trail.lua
-- @include lib/audit.lua
-- @include lib/expiry.lua
-- @include lib/log_ageing.lua

local queue = prefix .. 'x'

local function reap(s, member)
  local e = judge(s)
  if not e then
    redis.call('ZADD', queue, text(next_deadline(s)), member)
    return
  end
  local until_ms, recoverable = retained_until(s, e)
  if s.state == 'A' and recoverable then
    redis.call('ZADD', queue, text(math.min(until_ms, s.absolute)), member)
    return
  end
  if s.state ~= 'A' then
    -- A version that counts no sessions writes an end and leaves this name.
    unqueue(counted_member(s), s.tenant, s)
  elseif e.revision then
    settle(s, e)
  else
    settle_expiry(s, e, until_ms)
  end
  until_ms = now >= until_ms and kept_for_heir(s) or until_ms
  if now < until_ms then
    redis.call('ZADD', queue, text(until_ms), deadlines_member(s))
    return
  end
  remove_label(s)
  redis.call('DEL', s.key)
  redis.call('HINCRBY', head_key, 'reaped', 1)
  unqueue(deadlines_member(s))
  unindex(s.id, s.subject)
end

-- Drops a cutoff of more than one subject once it covers nothing: the longest session
-- that was granted before it is gone.
local function drop_cutoff(field, value, longest)
  local is_wide = string.find(field, '^cut:[tca]') or string.find(field, '^before:')
  if not is_wide then
    return
  end
  local _, _, _, at, _, _, tenant = string.match(value, CUTOFF)
  if tonumber(at) >= now - longest then
    return
  end
  redis.call('HDEL', head_key, field)
  if string.find(field, '^%a+:c:') and redis.call('HINCRBY', head_key, 'cutn:' .. tenant, -1) <= 0 then
    redis.call('HDEL', head_key, 'cutn:' .. tenant)
  end
end

-- Drops the entries of a trail that are older than its retention.
local function expire_entries(trail)
  local key = trail_key(trail)
  if is_routine(trail) then
    -- The retention may have been raised since the trail's last entry.
    keep_routine_trail(trail, command.audit_retention)
  else
    expire_legacy(trail, command.audit_retention)
  end
  local oldest_kept = text(math.max(0, (now - command.audit_retention) * PLACES_PER_MS))
  local entries = redis.call('ZRANGE', key, 0, '(' .. oldest_kept, 'BYSCORE', 'LIMIT', 0, command.audit_limit)
  for _, entry in ipairs(entries) do
    drop_entry(trail, export_cursor(trail), entry)
  end
  if #entries > 0 and redis.call('ZCARD', key) == 0 then
    -- Lets the doctor distinguish a trail that has aged out from one that was deleted.
    redis.call('HSET', head_key, 'aged:' .. trail, oldest_kept)
    -- The evicted owners go too. Their losses become untraced, so every watcher behind gets a gap.
    local is_expiries = trail == 'expired' or trail == 'routine_expired'
    if is_expiries and redis.call('EXISTS', trail_key('expired'), trail_key('routine_expired')) == 0 then
      redis.call('DEL', trail_key('expired') .. ':e')
      head_changes.traced = 0
    end
  end
  return #entries
end

require_head({ 'newest:routine', 'ends:routine', 'newest:routine_expired', 'ends:routine_expired' })
refuse_moving_slot()
local members = redis.call('ZRANGEBYSCORE', queue, '-inf', text(now), 'LIMIT', 0, command.limit)
local ids, subjects, tenants = {}, {}, {}
for position, member in ipairs(members) do
  local id, subject, tenant = string.match(member, '^([^:]+):([^:]*):?(.*)$')
  ids[position], subjects[position], tenants[position] = id, subject, tenant ~= '' and tenant or nil
end
for position, s in ipairs(load_sessions(ids)) do
  if s then
    reap(s, members[position])
  else
    unqueue(members[position], tenants[position])
    unindex(ids[position], subjects[position])
    if tenants[position] then
      tally(tenants[position], { ['ended:unknown'] = 1 }, -1)
      archive(nil)
      add_to_head('vanished', 1)
    end
  end
end

local v = redis.call('HMGET', head_key, 'amax', 'scan')
local cursor = v[2] or '0'
local scanned = redis.call('HSCAN', head_key, cursor, 'COUNT', 100)
for position = 1, #scanned[2], 2 do
  drop_cutoff(scanned[2][position], scanned[2][position + 1], tonumber(v[1] or 0))
end
if scanned[1] ~= cursor then
  redis.call('HSET', head_key, 'scan', scanned[1])
end
local expired = math.max(expire_entries('audit'), expire_entries('denied'), expire_entries('expired'),
  expire_entries('routine'), expire_entries('routine_expired'))
age_log(command.log_retention)
if #members > 0 then
  redis.call('HSET', head_key, 'now', text(now))
end
return math.max(#members, expired)
