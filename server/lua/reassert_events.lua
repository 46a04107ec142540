#!lua flags=allow-oom
-- reassert_events: says again what a change of history has lost.
--
-- KEYS[1]  head
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition, events: what the calling replica remembers, the latest first. Each
--          is { first and place (revisions: every history that has one of them has the event),
--          event, reason, entity, user } with session, or with the scope as lib/scope.lua has it
--          and cutoff, its original revision. An event from the journal has no subject_id
--
-- Returns {"REASSERTED", number of events before the first whose place is here, number of them
-- that were lost, number said again}
--
-- Redis replicates later than it answers, so a promoted one may have less than was answered.
-- What is missing is always the end of a generation: the first event that is there ends the search.
--
-- A revocation keeps its id and gets a place in the present generation. A cutoff keeps its original
-- revision, which ends what was issued until then and no login since. What another replica has
-- said again already would change nothing, and is left out; so are sessions and subjects that
-- this history does not know. Caches ask anew for whatever they keep in a new generation. A session
-- that was recovered meanwhile, by a replica that did not know that it had been revoked, ends as its
-- heir (lib/recovery.lua).
--
-- Other replicas may have worked on without the cutoff, and have spared a session that it had
-- ended. Each record keeps where it was issued first, and a cutoff ends by that whom it did not
-- spare itself. Of a subject only the session that was spared last can be alive, and the cutoff in
-- force names it: it ends with an event of its own. Of a tenant or of all there may be many, and
-- caches compare with where they were issued last. So these are told to ask anew.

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
-- @include lib/recovery.lua
-- @include lib/successor.lua
-- @include lib/revoke.lua
-- @include lib/settling.lua
-- @include lib/scope.lua
-- @include lib/kept.lua
-- @include lib/token_slots.lua
-- @include lib/precondition.lua

-- True if this history has the place.
local function has_place(revision)
  local gen, seq = parse_revision(revision)
  return seq <= kept_through(gen)
end

-- Returns true if the session was alive, or could have been recovered.
local function revoke_again(s, cause, event_id)
  -- That it was recovered once before is no reason to end what it was recovered as now.
  s = s and cause.reason ~= 'replaced' and find_heir(s) or s
  -- A login may have continued the session while its revocation was missing.
  local last, stop
  if s and cause.reason ~= 'replaced' and cause.session then
    last, stop = follow_successors(s)
  end
  s = stop == 'last' and load_sessions({ last })[1] or s
  local e = s and judge(s)
  if stop == 'last' and e then
    bar_successor(s, e)
  end
  if not s or (e and e.revision) then
    return false
  end
  revoke(s, cause, event_id)
  return true
end

-- Ends the session that the present cutoff of the subject spared, if the lost one had ended it:
-- who spared it did not know. It is the only one of the subject that was issued before the lost
-- cutoff and can be alive. Returns true if it was.
local function end_spared_since(event, gen, seq, present)
  local spared = select(7, string.match(present, CUTOFF))
  -- Versions before do not name it. What their cutoff ended leaves the index, so it is among the oldest.
  local ids = spared ~= '-' and { spared } or redis.call('ZRANGE', index_key(event.subject), 0, SETTLE_MAX - 1)
  local has_ended = false
  for _, s in ipairs(load_sessions(ids)) do
    if s and s.id ~= event.except and was_issued_before(s, gen, seq) then
      has_ended = revoke_again(s, event, event.event .. '.' .. s.id) or has_ended
    end
  end
  return has_ended
end

-- The journal has only the digest of a subject, which no cache can match. Caches therefore
-- validate all sessions of the tenant again (P-38).
local function append_for_digest(event)
  local tenant = { scope = 'tenant', tenant_id = event.tenant_id, client_id = '', reason = event.reason, entity = event.entity }
  local revision = append(scope_event(tenant, 'changed', event.event .. '.' .. place()))
  audit({ id = event.event, tenant = event.tenant_id, reason = event.reason, entity = event.entity, rev = revision })
end

-- Returns true if the cutoff was missing, or a session that it had ended lived.
local function cut_again(event)
  if event.scope == 'subject' and count_indexed(event) == 0 then
    return false
  end
  -- A restore can take the partition's time back. A cutoff in the future would end new sessions.
  if event.before and event.before > now then
    now = now + 1
    event.before = now
  end
  local gen, seq = parse_revision(event.cutoff)
  local added = { gen = gen, seq = seq, instant = event.before }
  local existing = redis.call('HGET', head_key, cutoff_field(event))
  if not is_stronger_cutoff(added, existing) then
    return event.scope == 'subject' and end_spared_since(event, gen, seq, existing)
  end
  local spared = event.except and load_spared(event)
  if event.scope == 'subject' and not event.subject_id then
    append_for_digest(event)
  else
    append_cutoff(event, event.before, event.cutoff)
  end
  if event.scope ~= 'subject' and not event.before then
    -- Caches compare with the place at which a session was spared last.
    append(scope_event(event, 'changed', event.event .. '.' .. place()))
  end
  put_cutoff(event, added, existing, spared)
  return true
end

-- Returns true if the history lacked what the event says.
local function say_again(event)
  local unmatched = event.unmatched -- see lib/unmatched.lua
  if unmatched then
    local s = load_sessions({ unmatched.session })[1]
    return s and not is_foreign(s, unmatched.precondition)
      and not (unmatched.presented and find_token(s, unmatched.presented) == 'unknown')
      and revoke_again(s, unmatched, event.event)
  end
  if event.session then
    -- reassert_update.lua has exempted the session if it has the values of a lost updateSubject.
    return not redis.call('HGET', prefix .. 'l', 'u:' .. event.event)
      and revoke_again(load_sessions({ event.session })[1], event, event.event)
  end
  return cut_again(event)
end

require_head({})
require_same_run()
local searched, lost, said = 0, 0, 0
for _, event in ipairs(command.events) do
  if has_place(event.place) then
    break
  end
  searched = searched + 1
  -- A replica that was led astray comes back to a history that knows the first place alone.
  if not has_event(event) then
    lost = lost + 1
    if say_again(event) then
      said = said + 1
    end
  end
end
return { 'REASSERTED', text(searched), text(lost), text(said) }
