#!lua flags=allow-oom
-- track_journal: reports which parts of a revocation journal need a replay, and records progress.
--
-- KEYS[1]  head
-- ARGV[1]  JSON: generation (the one in which the replay began); generations (a list); segment
--          (optional: the name of a journal file); lines (optional: the number of that file's
--          lines that have now been applied) with lifetime (the longest session lifetime that the
--          journal knows); pass (optional: the name of a pass for reassert_imports.lua, whose
--          progress expires together with that script's records)
--
-- Returns {the number of lines of `segment` that have been applied, then for each of
-- `generations` the last sequence number that the log contains, or -1}
--
-- The progress is stored in Redis, so that a restore also takes the progress back.

-- luacheck: read globals head head_key head_number prefix text
-- luacheck: read globals kept_through refuse_history refuse_moving_slot require_head
-- luacheck: read globals lost_key write_lost

-- @include lib/base.lua

local command = cjson.decode(ARGV[1])

-- @include lib/log.lua
-- @include lib/kept.lua
-- @include lib/lost_imports.lua

-- A journal deletes a file some time after the longest session lifetime has passed.
local MARGIN_MS = 86400000

require_head({})
if head.gen ~= command.generation then
  refuse_history()
end
refuse_moving_slot()
-- An earlier replay has skipped the events whose revisions turned out to be reused.
if command.segment and head_number('reused') then
  command.segment = command.segment .. ':' .. text(head_number('reused'))
end
if command.pass then
  local field = 'j:' .. command.segment .. ':' .. command.pass
  if command.lines then
    write_lost(field, text(command.lines))
  end
  return { redis.call('HGET', lost_key, field) or '0' }
end
local key = command.segment and prefix .. 'j:' .. command.segment
if command.lines then
  local lifetime = math.max(command.lifetime, tonumber(redis.call('HGET', head_key, 'amax') or 0))
  redis.call('SET', key, text(command.lines), 'PX', text(lifetime + MARGIN_MS))
end
local reply = { key and redis.call('GET', key) or '0' }
for position, gen in ipairs(command.generations) do
  reply[position + 1] = text(kept_through(gen))
end
return reply
