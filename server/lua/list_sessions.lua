#!lua flags=allow-oom
-- list_sessions: reads one page of a subject's live sessions, oldest first. Writes
-- nothing.
--
-- KEYS[1]  head
-- KEYS[2]  index of the subject, or of a label
-- ARGV[1]  most ids to look at
-- ARGV[2]  id to go on after, or empty
-- ARGV[3]  its creation, in ms
-- ARGV[4]  not empty to list ended sessions too
-- ARGV[5]  optional JSON: a change as in lib/change_order.lua, with limit (the most finished sessions to skip)
--
-- Returns a list: the id and the creation to go on after, both empty on the last
-- page, the number of skipped sessions that have the change, then for each session its id and
-- its packed record.

-- @include lib/base.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/index.lua
-- @include lib/change_progress.lua

require_head({})
local after = ARGV[2] ~= '' and { id = ARGV[2], at = tonumber(ARGV[3]) } or nil
local changed = 0
if ARGV[5] then
  local has_reached_limit
  after, changed, has_reached_limit = skip_finished(KEYS[2], after, cjson.decode(ARGV[5]))
  if has_reached_limit then
    return { after.id, text(after.at), text(changed) }
  end
end
local entries, more = index_page(KEYS[2], after, tonumber(ARGV[1]))
local ids = {}
for position, entry in ipairs(entries) do
  ids[position] = entry.id
end
local sessions = load_sessions(ids, true)
local last = (more or #sessions < #ids) and entries[#sessions] or nil
local reply = { last and last.id or '', last and text(last.at) or '', text(changed) }
for position, s in ipairs(sessions) do
  local e = s and judge(s)
  if s and (ARGV[4] ~= '' or not e) then
    reply[#reply + 1] = ids[position]
    reply[#reply + 1] = pack_record(s, e)
  end
end
return reply
