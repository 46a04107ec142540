#!lua flags=allow-oom
-- revoke_scope: ends many sessions by one cutoff, in the same time however many.
--
-- KEYS[1]  head
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition, request, arguments, event; scope (subject, tenant,
--          client, all); tenant, client, subject (digests), tenant_id, client_id,
--          subject_id (as the event names them); except (a session id), before (an
--          instant), both optional; if_any (true: only where the subject has sessions);
--          count (of a tenant or client, optional: what the reply tells); reason, entity, user;
--          skips_archive (true: the sessions are about to be erased)
--
-- Returns {status, …}
--   "REVOKED"     revision, the number of ids in the subject's index or of the tenant's
--                 sessions, the largest staleness bound granted
--   "EMPTY"       the subject has no sessions, and the command asks for some; nothing written
--   "NOT_LIVE"    the session to spare is not live or not of this subject; nothing written
--   "TOO_MANY"    the tenant has as many client cutoffs as are kept: the number
--   "REUSED"      the request id was used for something else
--
-- A session dies where it was issued before the cutoff's revision. The comparison
-- is strict, so a login right after "log out everywhere" lives, in the same
-- millisecond too. The spared session is stamped with the revision itself. Their ends are
-- written later, see lib/settling.lua.
--
-- A subject without sessions gets its event too: a cache may hold a session that a clock which
-- went ahead has ended here already. The request is remembered so that a late repeat ends no
-- login since; where there is no room for logins there is none to end, and nothing is added.

-- @include lib/base.lua

local command = cjson.decode(ARGV[3])

-- @include lib/trail.lua
-- @include lib/log.lua
-- @include lib/audit.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/index.lua
-- @include lib/statistics.lua
-- @include lib/room.lua
-- @include lib/archive.lua
-- @include lib/end.lua
-- @include lib/settling.lua
-- @include lib/scope.lua
-- @include lib/predecessor.lua
-- @include lib/request.lua
-- @include lib/lost_imports.lua
-- @include lib/move_marks.lua

local CLIENT_CUTOFFS_MAX = 1000

require_head({})
require_same_run()
if command.skips_archive then
  skip_archive()
end
local known = recall('scope')
if known and known.reused then
  return { 'REUSED' }
end
if known then
  confirm(known[1])
  return { 'REVOKED', known[1], known[2], head.lmax }
end

local spared = command.except and load_spared(command)
if command.except and not spared and not awaits_successor(command.except, command.subject) then
  return { 'NOT_LIVE' }
end

local indexed = count_indexed(command)
local is_empty = command.scope == 'subject' and indexed == 0
if is_empty and command.if_any then
  return { 'EMPTY' }
end

local existing = redis.call('HGET', head_key, cutoff_field(command))
if command.scope == 'client' and not existing then
  if tonumber(redis.call('HGET', head_key, 'cutn:' .. command.tenant) or 0) >= CLIENT_CUTOFFS_MAX then
    return { 'TOO_MANY', text(CLIENT_CUTOFFS_MAX) }
  end
end

local count = spared and indexed - 1 or indexed
if command.tenant then
  count = command.count or live_count(command.tenant)
end

-- An instant in the future would end sessions that do not exist yet.
local instant = command.before and math.min(command.before, now)
local revision = append_cutoff(command, instant)
if not is_empty then
  put_cutoff(command, { gen = head.gen, seq = head.seq, instant = instant }, existing, spared)
end
-- The cutoff also covers imported sessions that Redis has lost and that could be imported again.
if redis.call('HGET', lost_key, cutoff_field(command)) then
  note_lost_cutoff(cutoff_field(command), revision, instant, command.except)
end
mark_cutoff(command, revision, instant)
if command.scope == 'tenant' and not instant then
  discount(command.tenant)
end
local result = { revision, text(count) }
if not is_empty or claim_memory(ROOM_FOR_SESSIONS) then
  remember('scope', result)
end
return { 'REVOKED', result[1], result[2], head.lmax }
