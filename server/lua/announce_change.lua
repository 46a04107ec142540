#!lua flags=allow-oom
-- announce_change: appends the event that precedes a pass over all sessions of a subject, or records
-- that their change is complete (P-140).
--
-- KEYS[1]  head
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition, request, arguments, event, tenant_id, subject_id, subject (a digest), values
--          (as in lib/move_marks.lua), the values of lib/audit.lua, and completed (optional: a change
--          as in lib/change_order.lua, with its revision and updatedCount)
--
-- Returns {status, …}
--   "ANNOUNCED"  the event's revision, the largest staleness bound granted, the change's order, the
--                latest creation time that it covers, and "repeated", "new", or "marked" for a new one
--                in a tenant that is moving
--   "COMPLETED"  the last event's revision, the largest staleness bound, the number of sessions
--   "REUSED"     the request id was used for something else

-- luacheck: read globals head now text prefix index_key head_number require_head require_same_run
-- luacheck: read globals append_changed_subject audit recall remember record_order claim_memory ROOM_FOR_SESSIONS
-- luacheck: read globals mark_values
-- luacheck: globals head_changes

-- @include lib/base.lua

local command = cjson.decode(ARGV[3])

-- @include lib/trail.lua
-- @include lib/log.lua
-- @include lib/audit.lua
-- @include lib/room.lua
-- @include lib/changed.lua
-- @include lib/request.lua
-- @include lib/change_order.lua
-- @include lib/scope.lua
-- @include lib/lost_imports.lua
-- @include lib/move_marks.lua

-- Must match `TRACKED_SESSIONS_MAX` in `store/commands/update-session.ts`.
local TRACKED_SESSIONS_MAX = 100

-- True if a later session may have copied old values from one that the first attempt found.
local function may_have_copies(found)
  for _, id in ipairs(found) do
    if redis.call('HGET', prefix .. 's:' .. id, 'end_reason') == 'replaced' then
      return true
    end
  end
  return #found == TRACKED_SESSIONS_MAX
end

require_head({})
require_same_run()
local ids = redis.call('ZRANGE', index_key(command.subject), 0, TRACKED_SESSIONS_MAX - 1)
-- As in revoke_scope.lua, a subject without sessions must not use the memory of revocations.
local is_recorded = #ids > 0 or claim_memory(ROOM_FOR_SESSIONS)
local completed = command.completed
if completed then
  if is_recorded then
    record_order(command.subject, completed)
    remember('subject', { 'completed', completed.revision, text(completed.updatedCount) })
  end
  return { 'COMPLETED', completed.revision, head.lmax, text(completed.updatedCount) }
end
local known = recall('subject')
if known and known.reused then
  return { 'REUSED' }
elseif known and known[1] == 'completed' then
  return { 'COMPLETED', known[2], head.lmax, known[3] }
end
local revision = append_changed_subject(command, 'subject_wide', '1')
audit({ id = command.event, tenant = command.tenant_id, subject = command.subject_id, rev = revision })
if known then
  local created_until = may_have_copies({ unpack(known, 3) }) and text(now) or known[2]
  return { 'ANNOUNCED', revision, head.lmax, known[1], created_until, 'repeated' }
end
local order = math.max(now, (head_number('change_order') or 0) + 1)
head_changes.change_order = order
if is_recorded then
  remember('subject', { text(order), text(now), unpack(ids) })
end
local attempt = mark_values(command, revision) and 'marked' or 'new'
return { 'ANNOUNCED', revision, head.lmax, text(order), text(now), attempt }
