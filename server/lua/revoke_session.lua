#!lua flags=allow-oom
-- revoke_session: ends sessions, one for each item of a batch.
--
-- KEYS[1]  head
-- KEYS[2…]  sessions
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3…] as lib/batch.lua says. A command has partition, request, arguments, event; presented
--          (optional), precondition (absent: none); reason, entity, user; tell (optional: the ids of
--          the tenants whose caches are told where there is no record, an empty one for all);
--          successors (optional: follow them, see lib/successor.lua): own (optional: a session id)
--
-- Returns {status, …} for each item
--   "REVOKED"    revision, the largest staleness bound granted, the id of the heir that ended in
--               its place, or empty
--   "ALREADY"    the revision of its end, the same bound, the same id; nothing written, except
--               that `successors` bars a successor
--   "MORE"       the chain of successors is long and has been shortened; call again
--   "NOT_FOUND"  none of its tokens was presented; nothing written
--   "NO_RECORD"  no such session, or it does not meet the precondition; nothing written
--   "TOLD"       the same, and caches were told to ask anew: revision, the same bound
--   "REUSED"     the request id was used for something else
--
-- It ends an expired session too, which might be recovered otherwise, and in place of one that was
-- recovered its heir (lib/recovery.lua). A retired token will do: its holder gains nothing but the
-- end of the session.

-- @include lib/base.lua

-- The command of the current item, which the libraries read.
local command

-- @include lib/batch.lua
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
-- @include lib/successor.lua
-- @include lib/changed.lua
-- @include lib/unmatched.lua

local function without_record(key, heir_id)
  if not command.tell then
    return { 'NO_RECORD' }
  end
  local id = heir_id or string.sub(key, #prefix + 3)
  for position, tenant_id in ipairs(command.tell) do
    append_changed({ id = id, tenant_id = tenant_id }, command.event .. '.' .. position, nil, unmatched_field(heir_id))
  end
  return { 'TOLD', place(), head.lmax }
end

-- Reads the fields that `judge`, `find_heir` and `revoke` need. Only the archive needs the others.
local function load_for_revocation(key)
  local v = redis.call('HMGET', key, 'state', 'token', 'tenant', 'client', 'subject', 'issued', 'created', 'absolute',
    'idle', 'last', 'family', 'issued_first', 'tenant_id', 'subject_id', 'retention', 'line', 'heir')
  if not v[1] then
    return nil
  end
  local gen, seq = parse_revision(v[6])
  return {
    key = key, id = string.sub(key, #prefix + 3), state = v[1], token = v[2], tenant = v[3], client = v[4],
    subject = v[5], gen = gen, seq = seq,
    created = v[7] + 0, absolute = v[8] + 0, idle = v[9] + 0, last = v[10] + 0, family = v[11], issued_first = v[12],
    tenant_id = v[13], subject_id = v[14], retention = v[15], recovery_fields = { v[16], v[17] },
  }
end

local function revoke_session(item, key, budget)
  command = item
  local s = (has_archive() and load_session or load_for_revocation)(key)
  if is_foreign(s, command.precondition) then
    return without_record(key)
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
    return without_record(key)
  end
  if command.presented and find_token(s, command.presented) == 'unknown' then
    return { 'NOT_FOUND' }
  end
  load_cutoffs(s)
  local heir, newest = find_heir(s)
  if newest and newest ~= heir.id then
    return without_record(key, newest)
  end
  local e, stop = judge(heir), nil
  if e and command.successors then
    local reached
    reached, stop = follow_successors(s, command.successors.own)
    if reached ~= heir.id then
      -- The walk may have been long, so the batch ends with this item.
      budget.left = 0
    end
    if stop == 'gone' then
      return without_record(key, reached)
    elseif stop == 'more' then
      redis.call('HSET', heir.key, 'continued_as', reached)
      return { 'MORE' }
    elseif stop == 'last' then
      heir = load_sessions({ reached })[1]
      e = judge(heir)
    end
  end
  local heir_id = heir.id ~= s.id and heir.id or ''
  if e and e.revision then
    if stop == 'last' then
      bar_successor(heir, e)
    end
    confirm(e.revision)
    return { 'ALREADY', e.revision, head.lmax, heir_id }
  end
  local cause = { reason = command.reason, entity = command.entity, user = command.user }
  local revision = revoke(heir, cause, command.event).revision
  -- A change of all the subject's sessions must find this one until its successor exists.
  if cause.reason == 'replaced' and cause.entity == 'user' and heir.subject ~= '' then
    redis.call('ZADD', index_key(heir.subject), text(RECOVERED_FROM + heir.created), heir.id)
  end
  remember('revoke', { revision, heir_id })
  return { 'REVOKED', revision, head.lmax, heir_id }
end

require_head({ 'newest:audit', 'newest:routine', 'live', 'lasted' })
require_same_run()
return run_batch(KEYS, ARGV, revoke_session)
