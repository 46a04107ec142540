#!lua flags=allow-oom
-- read_expiries: reads the two audit trails of expiries after an offset, oldest first. Writes nothing.
--
-- KEYS[1]  head
-- ARGV[1]  JSON: after, an offset (absent: that of the newest entry); limit, the most entries
--
-- Returns {{generation, after, passed, untraced}, evicted owners, offset, entry, offset, entry…}.
-- `ExpiryRead` in server/src/store/audit-trail.ts defines these values.

-- luacheck: read globals require_head head head_number text trail_key newest_offset

-- @include lib/base.lua
-- @include lib/trail.lua

local command = cjson.decode(ARGV[1])
local key, routine_key = trail_key('expired'), trail_key('routine_expired')

require_head({ 'newest:expired', 'newest:routine_expired', 'expired', 'vanished', 'traced' })
local newest = newest_offset('expired')
local after = math.min(command.after or newest, newest)
local from = '(' .. text(after)
-- Every release counts an expiry in `expired`, even if it writes no entry.
local total = (head_number('expired') or 0) + (head_number('vanished') or 0)
local passed, untraced, found = total, total - (head_number('traced') or 0), {}
for index, trail in ipairs({ key, routine_key }) do
  passed = passed - redis.call('ZCOUNT', trail, from, '+inf')
  untraced = untraced - redis.call('ZCARD', trail)
  found[index] = redis.call('ZRANGE', trail, from, '+inf', 'BYSCORE', 'LIMIT', 0, command.limit, 'WITHSCORES')
end
local result = {
  { text(head.gen), text(after), text(math.max(0, passed)), text(math.max(0, untraced)) },
  redis.call('ZRANGE', key .. ':e', from, '+inf', 'BYSCORE'),
}
local next_of = { 1, 1 }
for _ = 1, math.min(command.limit, (#found[1] + #found[2]) / 2) do
  local first, second = found[1][next_of[1] + 1], found[2][next_of[2] + 1]
  local index = first and (not second or tonumber(first) <= tonumber(second)) and 1 or 2
  result[#result + 1] = found[index][next_of[index] + 1]
  result[#result + 1] = found[index][next_of[index]]
  next_of[index] = next_of[index] + 2
end
return result
