#!lua flags=allow-oom
-- settle_sessions: writes the ends of some sessions that a cutoff ended.
--
-- KEYS[1]  head
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition, pause (ms for which no replica goes on)
--
-- Returns {number settled, ms until the next call has something to do}; the second is empty
-- where nothing is left.

-- @include lib/base.lua

local command = cjson.decode(ARGV[3])

-- @include lib/log.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/index.lua
-- @include lib/statistics.lua
-- @include lib/room.lua
-- @include lib/archive.lua
-- @include lib/end.lua
-- @include lib/settling.lua

-- Longer than any pause: what is left after a clock that was set back is none.
local PAUSE_MAX_MS = 10000

require_head({})
require_same_run()
local state = read_settling()
if not state then
  return { '0', '' }
end
-- By the machine's clock, which goes on where the partition's stands still.
local time = redis.call('TIME')
local at = time[1] * 1000 + math.floor(time[2] / 1000)
local left = state.not_before - at
if left > 0 and left <= PAUSE_MAX_MS then
  return { '0', text(left) }
end
local settled = settle_some(state, at + command.pause)
return { text(settled), read_settling() and text(command.pause) or '' }
