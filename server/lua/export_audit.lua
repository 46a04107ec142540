#!lua flags=allow-oom
-- export_audit: hands out the oldest entries of an audit trail that were not written out yet.
--
-- KEYS[1]  head
-- ARGV[1]  JSON: trail; exporter, who asks; claim, for how many ms nobody else is handed
--          any; limit, the most entries; written and told (absent: nothing was written
--          since), the place and the number of missed ones up to which all was written out;
--          legacy_written, the same for the legacy stream, whose entries are handed out first
--
-- Returns {missed, untold, place, entry, place, entry…}; nil where there is nothing, or
-- another exporter has it
--   missed  the entries that ever went before they were written out
--   untold  those of them that were never told
--
-- The place is moved only by what was written out, and never back: an exporter that dies
-- in between leaves entries to be written twice, and none unwritten.

-- @include lib/base.lua

local command = cjson.decode(ARGV[1])

-- @include lib/trail.lua
-- @include lib/legacy_trail.lua

require_head({})
local trail = command.trail
local v = redis.call('HMGET', head_key, 'exported:' .. trail, 'missed:' .. trail, 'told:' .. trail, 'claim:' .. trail)
local exported, missed, told = tonumber(v[1] or 0), tonumber(v[2] or 0), tonumber(v[3] or 0)
if not v[1] or command.written then
  exported, told = math.max(exported, command.written or 0), math.max(told, command.told or 0)
  redis.call('HSET', head_key, 'exported:' .. trail, text(exported), 'told:' .. trail, text(told))
end
local legacy_exported = legacy_cursor(trail, command.legacy_written)
local holder, ends = string.match(v[4] or '', '^(%S+) (%d+)$')
if holder and holder ~= command.exporter and now < tonumber(ends) then
  return nil
end
local found = legacy_after(trail, legacy_exported, command.limit)
if #found == 0 then
  found = redis.call('ZRANGE', trail_key(trail), '(' .. text(exported), '+inf', 'BYSCORE',
    'LIMIT', 0, command.limit, 'WITHSCORES')
end
if #found == 0 and missed <= told then
  if holder then
    redis.call('HDEL', head_key, 'claim:' .. trail)
  end
  return nil
end
redis.call('HSET', head_key, 'claim:' .. trail, command.exporter .. ' ' .. text(now + command.claim), 'now', text(now))
local result = { text(missed), text(missed - told) }
for position = 1, #found, 2 do
  result[#result + 1] = found[position + 1]
  result[#result + 1] = found[position]
end
return result
