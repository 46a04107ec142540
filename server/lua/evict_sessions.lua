#!lua flags=allow-oom
-- evict_sessions: runs one step of deleting unused anonymous sessions, in the order of their expiry.
--
-- KEYS[1]  head
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition, event; age (the minimum, in ms); target and ceiling (it deletes only
--          while the node's data is between these sizes, so concurrent instances stop together)
--
-- Returns {the number of sessions examined, the number deleted}
--
-- A session leaves only a CHANGED event, which makes caches drop it. A revocation would also fill
-- journals and tombstone tables, and an event for the whole tenant would refuse logins in progress.
--
-- Fields of the head:
--   evict:score, evict:ties  the cursor in the expiry queue: a score, and the members to skip at it
--   evict:next               the time before which no new pass starts
--   evict:paid               the time up to which the share of the log is used

-- luacheck: read globals require_head require_same_run prefix now text head_number add_to_head bytes_left
-- luacheck: read globals read_memory excess_buffer_bytes load_session load_cutoffs first_cutoff
-- luacheck: read globals append_changed remove_label unqueue tally archive
-- luacheck: globals head_changes

-- @include lib/base.lua

local command = cjson.decode(ARGV[3])

-- @include lib/log.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/statistics.lua
-- @include lib/room.lua
-- @include lib/client_buffers.lua
-- @include lib/archive.lua
-- @include lib/end.lua
-- @include lib/changed.lua
-- @include lib/label.lua

local EXAMINED_MAX, DELETED_MAX, REST_MIN_MS, REST_MAX_MS = 400, 20, 5000, 30000
-- Events may take a quarter of the log at once, and then half of it in ten minutes.
local BURST_MS, EVENT_MS = 300000, math.ceil(1200000 / ARGV[1])

local function evict(member)
  local id = string.match(member, '^([^:]+):$') or string.match(member, '^([^:]+)::')
  local key = id and prefix .. 's:' .. id
  local v = key and redis.call('HMGET', key, 'state', 'created', 'last', 'updated', 'used', 'retired') or {}
  if v[1] ~= 'A' or v[3] ~= v[2] or v[4] ~= v[2] or v[5] or v[6] or now - v[2] < command.age then
    return false
  end
  local s = load_session(key)
  load_cutoffs(s)
  if s.version ~= 1 or first_cutoff(s) then
    return false
  end
  append_changed(s, command.event .. '.' .. text(add_to_head('evicted', 1)))
  remove_label(s)
  redis.call('DEL', key)
  -- The first release did not count its sessions, and queued them without their tenant.
  unqueue(member, member ~= id .. ':' and s.tenant or nil)
  tally(s.tenant, { ['ended:unknown'] = 1 }, -1)
  archive(nil)
  return true
end

require_head({ 'evict:score', 'evict:ties', 'evict:next', 'evict:paid' })
require_same_run()
local data = read_memory().used - excess_buffer_bytes()
local paid = math.max(head_number('evict:paid') or 0, now - BURST_MS)
if data <= command.target or data > command.ceiling or now <= paid or now < (head_number('evict:next') or 0) then
  return { '0', '0' }
end

local queue, examined, deleted = prefix .. 'x', 0, 0

local function rank_of(score)
  return redis.call('ZCOUNT', queue, '-inf', '(' .. text(score))
end

local rank = rank_of(head_number('evict:score') or 0) + (head_number('evict:ties') or 0)
for _, member in ipairs(redis.call('ZRANGE', queue, rank, rank + EXAMINED_MAX - 1)) do
  examined = examined + 1
  if evict(member) then
    deleted, paid = deleted + 1, paid + EVENT_MS
    if deleted == DELETED_MAX or paid >= now or bytes_left <= 0 then break end
  end
end
rank = rank + examined - deleted
local score = tonumber(redis.call('ZRANGE', queue, rank, rank, 'WITHSCORES')[2] or nil)
head_changes['evict:score'], head_changes['evict:ties'] = score or 0, score and rank - rank_of(score) or 0
-- A rest of 1 ms per session limits the cost of a queue in which none qualifies.
local rest = math.min(math.max(REST_MIN_MS, rank), REST_MAX_MS)
head_changes['evict:next'], head_changes['evict:paid'] = score and 0 or now + rest, paid
return { text(examined), text(deleted) }
