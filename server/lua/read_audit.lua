#!lua flags=allow-oom
-- read_audit: reads entries of the audit trail, newest first. Writes nothing.
--
-- KEYS[1]  head
-- ARGV[1]  JSON: trail (see lib/trail.lua); before, the place to begin at, left out itself
--          (absent: the newest); since, the first place that is asked for; limit, the most
--          entries; look, the most to look at; tenant, subject, session (absent: any);
--          legacy_before, `before` as an id of the legacy stream (see lib/legacy_trail.lua)
--
-- Returns {looked, through, place, entry, place, entry…}
--   looked   the number of entries that were looked at
--   through  the place of the last one; false where nothing is below it
--
-- It looks through a bounded number of entries, whatever matches: five hundred take Redis about
-- a millisecond, and others wait for it.

-- @include lib/base.lua

local command = cjson.decode(ARGV[1])

-- @include lib/trail.lua
-- @include lib/legacy_trail.lua

-- The fields that are asked for, as an entry has them. Quotes in a text are escaped there, so
-- nothing but the field itself looks like this, and no entry has to be decoded.
local wanted = {}
for _, name in ipairs({ 'tenant', 'subject', 'session' }) do
  if command[name] then
    wanted[#wanted + 1] = '"' .. name .. '":' .. cjson.encode(command[name])
  end
end

local function is_wanted(entry)
  for _, field in ipairs(wanted) do
    if not string.find(entry, field, CHAIN_LENGTH + 1, true) then
      return false
    end
  end
  return true
end

require_head({})
local from = command.before and '(' .. text(command.before) or '+inf'
local found = redis.call('ZRANGE', trail_key(command.trail), from, text(command.since), 'BYSCORE', 'REV',
  'LIMIT', 0, command.look, 'WITHSCORES')
found = merge_legacy(found, command)
local result = { text(#found / 2), #found == 2 * command.look and found[#found] }
for position = 1, #found, 2 do
  if is_wanted(found[position]) then
    result[#result + 1] = found[position + 1]
    result[#result + 1] = found[position]
    if #result == 2 + 2 * command.limit then
      result[1], result[2] = text((position + 1) / 2), found[position + 1]
      break
    end
  end
end
return result
