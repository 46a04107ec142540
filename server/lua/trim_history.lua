#!lua flags=allow-oom
-- trim_history: runs one step of evicting history, to free memory for sessions.
--
-- KEYS[1]  head
-- ARGV[1]  the part: an audit trail, `legacy`, `log` or `archive`
-- ARGV[2]  the number of entries to keep. The log keeps its last ten minutes instead, and the legacy
--          streams nothing
--
-- Returns the number of entries that it evicted.
--
-- store/redis/history/eviction-plan.ts decides what to keep. It names a size and not an amount, so
-- that instances which trim at the same time evict no more than one would.

-- luacheck: read globals require_head refuse_moving_slot head_number add_to_head
-- luacheck: read globals trail_key is_routine export_cursor drop_oldest drop_entry
-- luacheck: read globals delete_legacy shrink_log archive_key

-- @include lib/base.lua
-- @include lib/trail.lua
-- @include lib/legacy_trail.lua
-- @include lib/room.lua
-- @include lib/archive.lua
-- @include lib/log_ageing.lua

-- The most entries that one step evicts from a sorted set.
local STEP_MAX = 200

-- Evicts as a full trail does, but spares the newest entry of a trail that earlier releases verify.
local function trim_trail(trail, keep)
  local key, exported = trail_key(trail), export_cursor(trail)
  local spared = not is_routine(trail) and head_number('newest:' .. trail)
  local count = math.max(0, math.min(STEP_MAX, redis.call('ZCARD', key) - keep))
  for _ = 1, count do
    local by = redis.call('ZRANGE', key .. ':c', '0', '0', 'REV')[1]
    local owners = by and redis.call('ZRANGE', key .. ':c:' .. by, '0', '1', 'REV') or {}
    local is_spared = spared and owners[1] and tonumber(redis.call('LINDEX', key .. ':o:' .. owners[1], '0')) == spared
    local owner = owners[is_spared and 2 or 1]
    if owner then
      drop_oldest(trail, exported, by, owner)
    else
      drop_entry(trail, exported, redis.call('ZRANGE', key, '0', '0')[1])
    end
  end
  add_to_head('displaced:' .. trail, count)
  return count
end

local function trim_legacy(trail)
  local count = delete_legacy(trail)
  add_to_head('displaced:' .. trail, count)
  return count
end

-- Evicts the newest sessions, because an exporter may be writing the oldest.
local function trim_archive(keep)
  local queue = archive_key .. ':q'
  local count = math.min(STEP_MAX, redis.call('ZCARD', queue) - keep)
  if count <= 0 then
    return 0
  end
  local ids = redis.call('ZRANGE', queue, -count, -1)
  redis.call('ZREM', queue, unpack(ids))
  redis.call('HDEL', archive_key .. ':r', unpack(ids))
  redis.call('HINCRBY', archive_key, 'missed', count)
  return count
end

require_head({})
refuse_moving_slot()
local part, keep = ARGV[1], tonumber(ARGV[2])
if part == 'log' then
  return shrink_log()
elseif part == 'legacy' then
  return trim_legacy('audit') + trim_legacy('denied')
elseif part == 'archive' then
  return trim_archive(keep)
end
return trim_trail(part, keep)
