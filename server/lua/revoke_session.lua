#!lua flags=allow-oom
-- revoke_session: ends one session.
--
-- KEYS[1]  head
-- KEYS[2]  session
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition, request, arguments, event; presented (optional),
--          precondition (absent: none); reason, entity, user; tell (optional: the ids of the
--          tenants whose caches are told where there is no record, an empty one for all)
--
-- Returns {status, …}
--   "REVOKED"    revision, the largest staleness bound granted, the id of the heir that ended in
--               its place, or empty
--   "ALREADY"    the revision of its end, the same bound, the same id; nothing written
--   "NOT_FOUND"  none of its tokens was presented; nothing written
--   "NO_RECORD"  no such session, or it does not meet the precondition; nothing written
--   "TOLD"       the same, and caches were told to ask anew: revision, the same bound
--   "REUSED"     the request id was used for something else
--
-- It ends an expired session too, which might be recovered otherwise, and in place of one that was
-- recovered its heir (lib/recovery.lua). A retired token will do: its holder gains nothing but the
-- end of the session.

-- @include lib/base.lua

local command = cjson.decode(ARGV[3])

-- @include lib/trail.lua
-- @include lib/log.lua
-- @include lib/audit.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/token_slots.lua
-- @include lib/precondition.lua
-- @include lib/index.lua
-- @include lib/statistics.lua
-- @include lib/room.lua
-- @include lib/archive.lua
-- @include lib/end.lua
-- @include lib/revoke.lua
-- @include lib/request.lua
-- @include lib/recovery.lua
-- @include lib/changed.lua

local function without_record(heir_id)
  if not command.tell then
    return { 'NO_RECORD' }
  end
  local id = heir_id or string.sub(KEYS[2], #prefix + 3)
  for position, tenant_id in ipairs(command.tell) do
    append_changed({ id = id, tenant_id = tenant_id }, command.event .. '.' .. position)
  end
  return { 'TOLD', place(), head.lmax }
end

local s = load_session(KEYS[2])
require_head(s and cutoff_fields(s) or {})
require_same_run()
if is_foreign(s, command.precondition) then
  return without_record()
end
local known = recall('revoke')
if known and known.reused then
  return { 'REUSED' }
end
if known then
  confirm(known[1])
  return { 'REVOKED', known[1], head.lmax, known[2] or '' }
end
if not s then
  return without_record()
end
if command.presented and find_token(s, command.presented) == 'unknown' then
  return { 'NOT_FOUND' }
end
local heir, newest = find_heir(s)
if newest and newest ~= heir.id then
  return without_record(newest)
end
local heir_id = heir.id ~= s.id and heir.id or ''
local e = judge(heir)
if e and e.revision then
  confirm(e.revision)
  return { 'ALREADY', e.revision, head.lmax, heir_id }
end
local cause = { reason = command.reason, entity = command.entity, user = command.user }
local revision = revoke(heir, cause, command.event).revision
remember('revoke', { revision, heir_id })
return { 'REVOKED', revision, head.lmax, heir_id }
