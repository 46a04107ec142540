#!lua flags=allow-oom
-- measure_partition: counts what a partition holds, for metrics. Writes nothing.
--
-- KEYS[1]  head
-- ARGV[1]  the most sessions whose idleness is looked at
-- ARGV[2…]  fields of the head to read
--
-- Returns {live, kept, expired, events, ahead, trails, fields, overdue, memory, idle, archive}
--   live     sessions without a written end
--   kept     sessions with a record, live or ended
--   expired  sessions whose expiry was written since the data began
--   events   entries of the log
--   ahead    ms by which the partition's time is ahead of TIME
--   trails   of each audit trail {entries, ms since the oldest, displaced, missed}
--   fields   {field, count, field, count…}
--   overdue  ms for which the first session of the queue has waited for the reaper
--   memory   {used, limit} of this Redis, in bytes
--   idle     ms since the last use, of the sessions without an end among some from all over the queue
--   archive  ended sessions that wait to be written out

-- @include lib/base.lua
-- @include lib/enterprise.lua
-- @include lib/trail.lua

local function measure_trail(trail)
  local oldest = redis.call('ZRANGE', trail_key(trail), 0, 0, 'WITHSCORES')[2]
  local counts = redis.call('HMGET', head_key, 'displaced:' .. trail, 'missed:' .. trail)
  return {
    text(redis.call('ZCARD', trail_key(trail))),
    text(oldest and math.max(0, now - math.floor(tonumber(oldest) / PLACES_PER_MS)) or 0),
    counts[1] or '0',
    counts[2] or '0',
  }
end

local function sample_idleness(kept)
  local samples, ages = math.min(kept, tonumber(ARGV[1])), {}
  for sample = 1, samples do
    local rank = math.floor((sample - 0.5) * kept / samples)
    local id = string.match(redis.call('ZRANGE', prefix .. 'x', rank, rank)[1], '^([^:]+):[^:]*:.')
    local used = id and redis.call('HGET', prefix .. 's:' .. id, 'last')
    ages[#ages + 1] = used and text(now - tonumber(used)) or nil
  end
  return ages
end

require_head({})
local fields = {}
for position, value in ipairs(redis.call('HMGET', head_key, unpack(ARGV, 2))) do
  fields[2 * position - 1], fields[2 * position] = ARGV[position + 1], value or '0'
end
local kept = redis.call('ZCARD', prefix .. 'x')
local due = redis.call('ZRANGE', prefix .. 'x', 0, 0, 'WITHSCORES')[2]
local info = read_info('memory')
local counts = redis.call('HMGET', head_key, 'live', 'expired')
return {
  text(math.max(0, tonumber(counts[1] or 0))),
  text(kept),
  counts[2] or '0',
  text(redis.call('XLEN', prefix .. 'log')),
  text(now - clock),
  { measure_trail('audit'), measure_trail('denied'), measure_trail('expired'),
    measure_trail('routine'), measure_trail('routine_expired') },
  fields,
  text(math.max(0, now - tonumber(due or now))),
  { string.match(info, 'used_memory:(%d+)'), string.match(info, 'maxmemory:(%d+)') },
  sample_idleness(kept),
  text(redis.call('ZCARD', prefix .. 'e:q')),
}
