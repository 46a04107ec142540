#!lua flags=allow-oom
-- index_provider: runs one step on the index of the sessions that an OpenID Connect logout ends.
--
-- KEYS[1]  head
-- ARGV[1]  JSON: key, step and the step's fields (store/commands/index-provider.ts)
--   "sample"  issuedAtMs, count, position
--   "add"     issuedAtMs, sessionId, keepMs
--   "logout"  issuedAtMs, keepMs
--   "remove"  sessionIds
--
-- Returns {1 if a recorded logout covers issuedAtMs or else 0, the index's size, session ids…}
--
-- It runs when Redis is full: "add" follows a creation, which had capacity, and the RPC layer
-- limits the size of an index and the rate of logouts that match nothing.

-- luacheck: read globals require_head require_same_run prefix now clock text

-- @include lib/base.lua

local command = cjson.decode(ARGV[1])

-- @include lib/log.lua

require_head({})
require_same_run()

local index = prefix .. 'o:' .. command.key
local logout = index .. ':l'
local issued = command.issuedAtMs

local expires, latest = string.match(redis.call('GET', logout) or '', '^(%d+) (%S+)$')
-- The key's TTL follows the machine's clock, but the partition's time decides.
latest = latest and now < tonumber(expires) and tonumber(latest)

local ids = {}
if command.step == 'sample' then
  local pages = math.ceil(redis.call('ZCARD', index) / command.count)
  local first = math.floor(command.position * pages) * command.count
  ids = redis.call('ZRANGE', index, text(first), text(first + command.count - 1))
elseif command.step == 'add' then
  redis.call('ZADD', index, text(issued), command.sessionId)
  -- GT alone would leave a new key without a TTL.
  redis.call('PEXPIREAT', index, text(clock + command.keepMs), 'NX')
  redis.call('PEXPIREAT', index, text(clock + command.keepMs), 'GT')
elseif command.step == 'logout' then
  if command.keepMs > 0 and not (latest and latest > issued) then
    redis.call('SET', logout, text(now + command.keepMs) .. ' ' .. text(issued), 'PX', text(command.keepMs))
  end
  ids = redis.call('ZRANGEBYSCORE', index, '-inf', text(issued))
else
  redis.call('ZREM', index, unpack(command.sessionIds))
end

local is_logged_out = latest and issued and issued <= latest
local reply = { is_logged_out and '1' or '0', text(redis.call('ZCARD', index)) }
for position, id in ipairs(ids) do
  reply[position + 2] = id
end
return reply
