#!lua flags=allow-oom
-- read_expiries: reads the `expired` audit trail after an offset, oldest first. Writes nothing.
--
-- KEYS[1]  head
-- ARGV[1]  JSON: after, an offset (absent: that of the newest entry); limit, the most entries
--
-- Returns {{generation, after, passed, untraced}, evicted owners, offset, entry, offset, entry…}.
-- `ExpiryRead` in server/src/store/audit-trail.ts defines these values.

-- luacheck: read globals require_head head head_number text trail_key

-- @include lib/base.lua
-- @include lib/trail.lua

local command = cjson.decode(ARGV[1])
local key = trail_key('expired')

require_head({ 'newest:expired', 'expired', 'vanished', 'traced' })
local newest = head_number('newest:expired') or 0
local after = math.min(command.after or newest, newest)
local from = '(' .. text(after)
-- Every release counts an expiry in `expired`, even if it writes no entry.
local total = (head_number('expired') or 0) + (head_number('vanished') or 0)
local passed = total - redis.call('ZCOUNT', key, from, '+inf')
local untraced = total - redis.call('ZCARD', key) - (head_number('traced') or 0)
local result = {
  { text(head.gen), text(after), text(math.max(0, passed)), text(math.max(0, untraced)) },
  redis.call('ZRANGE', key .. ':e', from, '+inf', 'BYSCORE'),
}
local found = redis.call('ZRANGE', key, from, '+inf', 'BYSCORE', 'LIMIT', 0, command.limit, 'WITHSCORES')
for position = 1, #found, 2 do
  result[#result + 1] = found[position + 1]
  result[#result + 1] = found[position]
end
return result
