#!lua flags=allow-oom
-- erase_session: deletes an ended session's record, and its copy in the archive queue.
--
-- KEYS[1]  head
-- KEYS[2]  session
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition
--
-- Returns {status}
--   "ERASED"     the record was deleted
--   "ABSENT"     there was no record; a copy in the archive queue was deleted
--   "NOT_ENDED"  the session is neither revoked nor recorded as expired; nothing written
--
-- It appends no event, so it must never delete a session that a cache could still accept.

-- luacheck: read globals require_head require_same_run prefix load_session cutoff_fields judge
-- luacheck: read globals settle unqueue unindex counted_member deadlines_member
-- luacheck: read globals archive_key skip_archive remove_label

-- @include lib/base.lua

local command = cjson.decode(ARGV[3]) -- luacheck: ignore 211

-- @include lib/log.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/statistics.lua
-- @include lib/room.lua
-- @include lib/archive.lua
-- @include lib/end.lua
-- @include lib/label.lua

local s = load_session(KEYS[2])
require_head(s and cutoff_fields(s) or {})
require_same_run()
if s and s.state == 'A' then
  local e = judge(s)
  if not (e and e.revision) then
    return { 'NOT_ENDED' }
  end
  skip_archive()
  settle(s, e)
end

local id = string.sub(KEYS[2], #prefix + 3)
redis.call('ZREM', archive_key .. ':q', id)
redis.call('HDEL', archive_key .. ':r', id)
if not s then
  return { 'ABSENT' }
end
remove_label(s)
redis.call('DEL', s.key)
-- The first release leaves the counted member in the queue when it ends a session.
unqueue(counted_member(s), s.tenant, s)
unqueue(deadlines_member(s))
unindex(s.id, s.subject)
return { 'ERASED' }
