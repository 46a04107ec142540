#!lua
-- create_session: creates sessions, one for each item of a batch, and applies their subjects' limits.
--
-- KEYS[1]  head
-- KEYS[2…]  sessions
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3…]  as lib/batch.lua says. A command is an array, which is quicker to decode than an object;
--          false stands for absent. facts and private (the private attributes) are binary values.
--          It has the values of `command` below, then `rare`, then names and values that are
--          copied into the record. tenant, client and subject are digests (no subject: anonymous);
--          idle, absolute, window and retention are in ms, and auth is the ms since the
--          authentication; lib/audit.lua describes the audit values.
--          `rare` is an object: audit_retention; device, device_max, device_action (absent: no limit per device);
--          exempt (the names of the policies whose sessions `max` does not count, absent: none);
--          share (most sessions of the tenant in this partition, absent: any number);
--          label (a digest, optional); claim (optional); recovers (absent: none): session, version,
--          precondition; checked (optional: a revision, see lib/login_marker.lua);
--          succeeds (optional: sessionId, version and optional deadlineMs of the replaced session);
--          continues (optional: the id of an ended session, see lib/successor.lua);
--          imported (absent: no): ticket, keep, unused (ms);
--          progress (of the step before, absent in the first)
--
-- Returns {status, …} for each item
--   "CREATED"     id, nonce, token, ids evicted (with spaces between), revision, the
--                 packed record, the number of sessions above the limit that earlier steps
--                 evicted, and "repeated" or "new"
--   "MORE"        the number of sessions that this step evicted, and the progress: there
--                 was more to do than one step may, and the call has to be made again
--   "LIMIT"       the number of sessions that count; only counted
--   "DEVICE_FULL" the number of the subject's sessions on the device; only counted
--   "TENANT_FULL" the tenant has its share of sessions; only counted
--   "SUPERSEDED"  id: created before, and its token cannot be handed out any more
--   "REUSED"      the request id was used for something else
--   "CLAIMED"     id: a session that another call created under the same claim, and
--                 that lives; nothing written
--                 Or what the ticket of an import holds, whatever has become of it
--   "REFUSED"     outcome, and the packed end if there is one: of the session to recover, which
--                 cannot be; "valid" where it lives; nothing written, unless this call was the
--                 reuse of a spent recovery token: then the revision of the end of its heir
--   "OUTDATED"    the log may refuse the login, or the session to recover is at another version;
--                 nothing written
--   "CONFLICT"    the replaced session is at another version; nothing written
--   "BARRED"      the session that this one continues has been revoked by its id; nothing written
--   "TAKEN"       the id is taken; nothing written (S-02)
--
-- A repeat is answered before anything is evicted: a client that lost the reply
-- must not lose an older session to its own retry. Not allow-oom: a full Redis
-- takes no new sessions, and still validates and revokes the old. One that is nearly full
-- takes none either (lib/room.lua), so that these have room.
--
-- A step reads some of the oldest sessions, until as many are known as may live and a few
-- more (lib/survey.lua). Of more than may live those to go are among them, whatever is behind,
-- so it ends them and asks to be called again. A creation whose steps stop half-way has ended
-- the sessions that had to go first, and its repeat ends the rest: where all have to go, the
-- request says so from the first of them on.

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
-- @include lib/version.lua
-- @include lib/token_slots.lua
-- @include lib/token_family.lua
-- @include lib/usable_token.lua
-- @include lib/precondition.lua
-- @include lib/token_reuse.lua
-- @include lib/session_limit.lua
-- @include lib/index.lua
-- @include lib/statistics.lua
-- @include lib/room.lua
-- @include lib/archive.lua
-- @include lib/end.lua
-- @include lib/expiry.lua
-- @include lib/settling.lua
-- @include lib/revoke.lua
-- @include lib/request.lua
-- @include lib/ticket.lua
-- @include lib/label.lua
-- @include lib/exempt_policy.lua
-- @include lib/survey.lua
-- @include lib/prescreen.lua
-- @include lib/recovery.lua
-- @include lib/login_marker.lua
-- @include lib/successor.lua

-- The steps of one creation that settle what a cutoff ended. The rest is the settler's, which
-- leaves most of the time to others.
local SETTLING_STEPS_MAX = 4

-- The work of surveying one session and perhaps ending it, in the unit of lib/batch.lua.
local SURVEY_WORK = 4

local function decode_command(sent, key)
  local c = {
    partition = sent[1], request = sent[2], arguments = sent[3], event = sent[4], token = sent[5], nonce = sent[6],
    tenant = sent[7], client = sent[8], subject = sent[9], tenant_id = sent[10], subject_id = sent[11],
    idle = sent[12], absolute = sent[13], window = sent[14], retention = sent[15], auth = sent[16],
    max = sent[17], action = sent[18], audit_max = sent[19], facts = ARGV[sent[20]], private = ARGV[sent[21]],
    audit = sent[22] and { method = sent[22], caller = sent[23], origin = sent[24], max = sent[19] },
    sent = sent, key = key, room = sent[9] == '' and ROOM_FOR_ANONYMOUS or ROOM_FOR_SESSIONS,
  }
  for name, value in pairs(sent[25]) do
    c[name] = value
  end
  return c
end

-- Writes the record, its audit entry, its index and queue entries, and the counts. Returns the
-- fields that the rest needs, as load_session would read them back.
local function write_session(created, absolute, issued)
  local key, sent, imported = command.key, command.sent, command.imported
  local id, revision, subject = string.sub(key, #prefix + 3), place(), command.subject
  local s = {
    id = id, tenant = command.tenant, subject = subject, gen = head.gen, seq = head.seq, created = created,
    absolute = absolute, idle = command.idle, last = imported and now - imported.unused or now,
    version = 1, updated = now, facts = command.facts,
  }
  local kept_until = absolute + math.max(command.retention, command.window)
  if command.auth then
    sent[#sent + 1] = 'auth'
    sent[#sent + 1] = text(command.auth)
  end
  if command.private then
    sent[#sent + 1] = 'private'
    sent[#sent + 1] = command.private
  end
  if command.label then
    sent[#sent + 1] = 'label'
    sent[#sent + 1] = command.label
  end
  audit({
    id = command.event, tenant = command.tenant_id, subject = command.subject_id,
    session = id, rev = revision,
  })
  redis.call('HSET', key, 'state', 'A', 'token', command.token, 'tenant', s.tenant, 'client', command.client,
    'subject', subject, 'issued', issued or revision, 'created', text(created), 'absolute', text(absolute),
    'last', text(s.last), 'version', version_text(1, s.facts), 'updated', text(now), 'tenant_id', command.tenant_id,
    'family', write_family(revision, command.token), 'facts', s.facts, unpack(sent, 26))
  local expires_at = text(kept_until + (has_archive() and ARCHIVE_GRACE_MS or 0))
  redis.call('PEXPIREAT', key, expires_at)
  if command.label then
    add_label(s, command.label, expires_at)
  end
  if subject ~= '' then
    redis.call('ZADD', index_key(subject), text(created), id)
  end
  redis.call('ZADD', prefix .. 'x', text(next_deadline(s)), counted_member(s))
  tally(s.tenant, { created = 1 }, 1, subject)
  count(s.tenant, command.absolute + command.window)
  return s
end

-- Stores what a retry needs and returns the reply. `ended` is the ids evicted, with spaces between.
local function finish_creation(s, ended, surplus, e)
  local revision = place()
  keep_time(0)
  remember('create', { s.id, command.nonce, command.token, ended, revision })
  if command.claim then
    redis.call('SET', prefix .. 'r:' .. command.claim, s.id, 'PX', REQUEST_TTL_MS)
  end
  return { 'CREATED', s.id, command.nonce, command.token, ended, revision, pack_record(s, e), text(surplus), 'new' }
end

require_head({ 'newest:audit', 'newest:routine', 'live', 'peak', 'amax' })
require_same_run()

-- The rest of the file runs for each item. It is not indented, so that the loader finds its functions.
return run_batch(KEYS, ARGV, function(sent, key, budget)

command = decode_command(sent, key)
local known = recall('create')
local is_new = not known or known[1] == ''
if is_new and command.checked and not is_log_harmless_after(command.checked, command.subject_id, budget) then
  return { 'OUTDATED' }
end
-- Of two logins that take over from one session only one may evict for it.
local claimed = command.claim and redis.call('GET', prefix .. 'r:' .. command.claim)
local imported = command.imported
local is_taken = redis.call('EXISTS', key) == 1
command.auth = command.auth and math.max(0, now - command.auth)

-- Most creations are new requests that find nothing to clear away, and evict one session at most.
local is_plain = not (known or claimed or imported or is_taken or command.recovers or command.succeeds or command.progress)
  and not command.continues
  and not (command.share and live_count(command.tenant) >= command.share)
local screened = is_plain and prescreen(command, budget)
if screened then
  require_room(command.room)
  if command.max == 0 or #screened < command.max then
    return finish_creation(write_session(now, now + command.absolute), '', 0)
  end
end

-- @slow-path

if screened then
  budget.left = budget.left - SURVEY_WORK
  local evicted = apply_session_limit(screened, command.max, command.action)[1]
  -- The archive needs the whole record.
  revoke(has_archive() and load_session(evicted.key) or evicted, { reason = 'limit-exceeded', entity = 'policy' },
    command.event .. '.1')
  return finish_creation(write_session(now, now + command.absolute), evicted.id, 0)
end

-- @slow-path

local progress = command.progress or no_progress()
if known and known[1] == '' then
  progress.all = true
elseif known then
  if known.reused then
    return { 'REUSED' }
  end
  local s = load_sessions({ known[1] })[1]
  if not s or not is_usable(s, known[3]) then
    return { 'SUPERSEDED', known[1] }
  end
  return { 'CREATED', known[1], known[2], known[3], known[4], known[5], pack_record(s, nil), '0', 'repeated' }
end
if claimed then
  local s = load_sessions({ claimed })[1]
  if s and not judge(s) then
    return { 'CLAIMED', claimed }
  end
end
local imported_as = imported and read_ticket(imported.ticket)
if imported_as then
  return { 'CLAIMED', imported_as }
end
if is_taken then
  return { 'TAKEN' }
end

local continued_key, is_barred
if command.continues then
  continued_key, is_barred = find_continued(command.continues, command.subject)
end
if is_barred then
  return { 'BARRED' }
end

local replaced = command.succeeds and load_sessions({ command.succeeds.sessionId })[1]
if replaced and replaced.version ~= command.succeeds.version then
  return { 'CONFLICT' }
end

-- Only idleness alone may have ended the session that this one recovers. Its end is written in the
-- same step as the new session, so of many at once one is left (R5).
local recovered = command.recovers and load_sessions({ command.recovers.session })[1]
if command.recovers then
  if not recovered or is_foreign(recovered, command.recovers.precondition) then
    return { 'REFUSED', 'not-found', '', '' }
  end
  local e = judge(recovered)
  if not e then
    return { 'REFUSED', 'valid', '', '' }
  end
  local _, recoverable = retained_until(recovered, e)
  local heir = not recoverable and is_reuse(e.at) and find_heir(recovered)
  if heir and heir.id ~= recovered.id and not (judge(heir) or {}).revision then
    e = revoke(heir, { reason = 'token-reuse', entity = 'system' }, command.event)
    return { 'REFUSED', e.outcome, pack_end(e), e.revision }
  end
  if not recoverable then
    return { 'REFUSED', e.outcome, pack_end(e), '' }
  end
  if command.recovers.version and command.recovers.version ~= recovered.version then
    return { 'OUTDATED' }
  end
end

-- All have to go: as if one alone could live.
local max = progress.all and 1 or command.max
local device = { max = not progress.all and command.device_max or 0, action = command.device_action }
local found = survey(command.subject, max, progress, device.max > 0 and command.device or nil)
local live, gone, waiting = found.live, found.gone, found.waiting
budget.left = budget.left - SURVEY_WORK * (#live + #gone + #waiting)

-- Evicts some of the sessions found alive, which the answer to the call names where `is_named`.
-- Returns their number.
local function evict(sessions, is_named)
  local before = progress.evicted
  for _, entry in ipairs(sessions) do
    local s = entry.key and entry or load_sessions({ entry.id })[1]
    if s and not judge(s) then
      progress.evicted = progress.evicted + 1
      revoke(s, { reason = 'limit-exceeded', entity = 'policy' }, command.event .. '.' .. text(progress.evicted))
      if is_named then
        progress.ended[#progress.ended + 1] = s.id
      end
    end
  end
  return progress.evicted - before
end

-- Clears away what does not live, so that no later creation meets it.
local function clear_away()
  for position = 1, math.min(#gone, STEP_MAX) do
    local entry = gone[position]
    if not entry.session then
      unindex(entry.id, command.subject)
    elseif entry.finish.revision then
      settle(entry.session, entry.finish)
    else
      settle_expiry(entry.session, entry.finish, entry.until_ms)
    end
  end
  for position = 1, math.min(#waiting, STEP_MAX) do
    let_wait(waiting[position])
  end
end

local function tally_rejection()
  tally(command.tenant, { rejected = 1 }, 0)
end

-- Asks for another step, after one that evicted some.
local function go_on(evicted)
  keep_time(0)
  budget.left = 0
  return { 'MORE', text(evicted), write_progress(progress, live) }
end

if not found.is_whole and #found.limited < #live then
  progress.is_wide = true
  return go_on(0)
end
if not found.is_known or (not found.has_room and #gone + #waiting > STEP_MAX) then
  clear_away()
  return go_on(0)
end
local subject = { max = max, action = command.action }
local leaving, is_device_full = apply_both_limits(found.limited, found.on_device, subject, device)
if is_device_full then
  tally_rejection()
  return { 'DEVICE_FULL', text(#found.on_device) }
end
if not leaving then
  tally_rejection()
  return { 'LIMIT', text(found.counted - #gone - #waiting - (#live - #found.limited)) }
end
-- Asked before anything is ended for a session that cannot be written.
require_room(command.room)
-- A wide survey can find more sessions above the limit than one step may end.
local surplus = (progress.is_wide or not found.is_whole) and find_surplus(found.limited, max, command.action) or {}
if not found.is_whole or #surplus > 0 then
  local evicted = evict({ unpack(surplus, 1, STEP_MAX) }, progress.all)
  clear_away()
  return go_on(evicted)
end
-- A limit of the device that is new, or was lowered, may meet more than a step may end.
local on_device = find_surplus(found.on_device, device.max, device.action)
if #on_device > 0 then
  return go_on(evict({ unpack(on_device, 1, STEP_MAX) }, false))
end

-- The sessions that this call ends make room.
if command.share then
  local ending = #leaving + (recovered and 1 or 0)
  for position = 1, math.min(#gone, STEP_MAX) do
    ending = ending + (gone[position].session and 1 or 0)
  end
  if live_count(command.tenant) - ending >= command.share then
    -- Not for what a cutoff has ended already, once it is settled.
    local settling = progress.settled < SETTLING_STEPS_MAX and read_settling()
    if not settling then
      tally_rejection()
      return { 'TENANT_FULL' }
    end
    settle_some(settling, settling.not_before)
    progress.settled = progress.settled + 1
    return go_on(0)
  end
end

-- Sessions above the limit were ended before, so these are more only where all have to go.
if #leaving > STEP_MAX + 1 then
  local evicted = evict({ unpack(leaving, 1, STEP_MAX) }, true)
  progress.all = true
  remember('create', { '' })
  return go_on(evicted)
end
evict(leaving, true)

local created, absolute, issued = now, now + command.absolute, nil
absolute = math.min(absolute, command.succeeds and command.succeeds.deadlineMs or absolute)
if recovered then
  revoke(recovered, { reason = 'replaced', entity = 'system' }, command.event .. '.0')
  -- A recovery proves nothing, so nothing becomes younger by it: no cutoff that would have ended the
  -- one may miss the other, neither here nor in a cache, also if a failover lost it and it is said again.
  created, absolute = recovered.created, math.min(recovered.absolute, absolute)
  issued = text(recovered.gen) .. '-' .. text(recovered.seq)
  local first_gen, first_seq = first_issued(recovered)
  sent[#sent + 1] = 'issued_first'
  sent[#sent + 1] = text(first_gen) .. '-' .. text(first_seq)
  command.auth = recovered.auth
  local label, idle_max = unpack(redis.call('HMGET', recovered.key, 'label', 'idle_max'))
  command.label = label
  -- A session with an idle timeout of its own keeps it, and its ceiling. HSET takes the later value.
  if idle_max then
    command.idle = command.idle > 0 and math.min(command.idle, recovered.idle) or recovered.idle
    for _, value in ipairs({ 'idle', text(command.idle), 'idle_max', idle_max }) do
      sent[#sent + 1] = value
    end
  end
end
-- The new id before the dead ones leave: an index that is never empty keeps its cutoff.
local s = write_session(created, absolute, issued)
clear_away()
if continued_key then
  redis.call('HSET', continued_key, 'continued_as', s.id)
end
if replaced then
  unindex(replaced.id, replaced.subject)
end
if recovered then
  s = load_sessions({ s.id })[1]
  hand_over(recovered, s)
end
if imported then
  write_ticket(imported.ticket, s.id, imported.keep)
end
-- A recovered one is as old as the one before it, so a cutoff may cover it.
return finish_creation(s, table.concat(progress.ended, ' '), progress.evicted - #progress.ended, recovered and judge(s))

end)
