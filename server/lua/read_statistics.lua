#!lua flags=allow-oom
-- read_statistics: reads the counts of the days from one on. Writes nothing.
--
-- KEYS[1]  head
-- ARGV[1]  the first day, since the Unix epoch
-- ARGV[2]  the number of days
-- ARGV[3]  the digest of a tenant; empty: all together
--
-- Returns {counted, ended, subjects, day, day…}
--   counted   sessions without a written end
--   ended     those of them that a cutoff of the whole tenant has ended
--   subjects  the different subjects of all the days
--   day       {tenants, subjects, {field, count, field, count…}}

-- @include lib/base.lua
-- @include lib/statistics.lua

local first, tenant = tonumber(ARGV[1]), ARGV[3]

local function read_fields(key)
  local fields, cursor = {}, '0'
  repeat
    local found = redis.call('HSCAN', key, cursor, 'COUNT', 100)
    for _, item in ipairs(found[2]) do
      fields[#fields + 1] = item
    end
    cursor = found[1]
  until cursor == '0'
  return fields
end

require_head({})
local days, sketches = {}, {}
for day = first, first + tonumber(ARGV[2]) - 1 do
  local key = day_key(day, tenant)
  sketches[#sketches + 1] = key .. ':u'
  days[#days + 1] = {
    redis.call('HGET', day_key(day, ''), 'tenants') or '0', text(redis.call('PFCOUNT', key .. ':u')), read_fields(key),
  }
end
local counted = tenant == '' and redis.call('HGET', head_key, 'live') or redis.call('HGET', prefix .. 'c', tenant)
local ended = redis.call('HGET', prefix .. 'd', tenant)
return { counted or '0', ended or '0', text(redis.call('PFCOUNT', unpack(sketches))), unpack(days) }
