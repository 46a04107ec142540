#!lua flags=allow-oom
-- read_session: reads the record of a session, live or ended. Writes nothing.
--
-- KEYS[1]  head
-- KEYS[2]  session
-- ARGV[1]  JSON: precondition (absent: none), history and private (true: with it), latest (true:
--          read the latest session that was recovered from this one, if any)
--
-- Returns the record packed as lib/session.lua says, or nil where there is none or it
-- does not meet the precondition. With any of the three options a list: the record, its history as
-- update_session.lua packs it, its private attributes, and its id. A part that was not requested is empty.

-- @include lib/base.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/precondition.lua
-- @include lib/index.lua
-- @include lib/recovery.lua

local command = cjson.decode(ARGV[1])
local s = load_session(KEYS[2])
require_head(s and cutoff_fields(s) or {})
if not s or is_foreign(s, command.precondition) then
  return false
end
if command.latest then
  s = find_heir(s)
end
local record = pack_record(s, judge(s))
if not (command.history or command.private or command.latest) then
  return record
end
return {
  record,
  command.history and redis.call('HGET', s.key, 'history') or '',
  command.private and redis.call('HGET', s.key, 'private') or '',
  s.id,
}
