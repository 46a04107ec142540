#!lua flags=allow-oom
-- reassert_imports: keeps revoked sessions from being imported again after Redis lost their import
-- mappings (lib/lost_imports.lua).
--
-- KEYS[1]  head
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition, event (a prefix for event ids), records. A record is one of these:
--            a lost revocation, as reassert_events.lua takes it
--            an import: ticket, keep (ms), id, issued, created, and tenant, client, subject (digests)
--            a void mapping: ticket, expires (Unix ms)
--
-- Returns the number of mappings that it voided and sessions that it revoked.
--
-- Every step is idempotent. An import that Redis still has changes nothing.

-- luacheck: read globals now text require_head require_same_run cutoff_field cutoff_fields
-- luacheck: read globals load_sessions find_heir judge revoke read_ticket write_ticket lost_key
-- luacheck: read globals write_lost is_earlier note_lost_cutoff read_lost_import is_import_revoked has_event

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
-- @include lib/revoke.lua
-- @include lib/scope.lua
-- @include lib/kept.lua
-- @include lib/ticket.lua
-- @include lib/lost_imports.lua

local function note_revocation(event)
  if event.session then
    write_lost('s:' .. event.session, '1')
  else
    note_lost_cutoff(cutoff_field(event), event.cutoff, event.before, event.except)
  end
end

-- Records a lost import. If one old session was imported and lost several times, the earliest
-- import decides which cutoffs apply. `held` is the session that the mapping has now, if any.
local function note_import(record, held)
  local lost = read_lost_import(record.ticket) or { sessions = {} }
  if not lost.issued or is_earlier(record.issued, lost.issued) then
    -- cjson would round large numbers.
    lost.issued, lost.created = record.issued, text(record.created)
    lost.fields = cutoff_fields(record)
  end
  lost.sessions[record.id], lost.sessions[held or record.id] = true, true
  write_lost('t:' .. record.ticket, cjson.encode(lost), record.keep)
  -- revoke_scope.lua records later cutoffs in the fields that exist.
  for _, field in ipairs(lost.fields) do
    redis.call('HSETNX', lost_key, field, '')
  end
  return lost
end

-- Returns true if it voided the mapping or revoked a session.
local function reassert_import(record)
  local held = read_ticket(record.ticket)
  if held == record.id or held == '' or not is_import_revoked(note_import(record, held)) then
    return false
  end
  if not held then
    write_ticket(record.ticket, '', record.keep)
    return true
  end
  -- An instance that did not know of the loss has imported the session again.
  local s = load_sessions({ held })[1]
  s = s and find_heir(s)
  if not s or (judge(s) or {}).revision then
    return false
  end
  revoke(s, { reason = 'security-policy', entity = 'system' }, command.event .. '.' .. s.id)
  return true
end

-- Returns true if the void mapping was missing.
local function reassert_void(record)
  if record.expires <= now or read_ticket(record.ticket) then
    return false
  end
  write_ticket(record.ticket, '', record.expires - now)
  return true
end

require_head({})
require_same_run()
local ended = 0
for _, record in ipairs(command.records) do
  if not record.ticket then
    -- A cutoff that Redis kept may still cover a lost import.
    if not (record.session and has_event(record)) then
      note_revocation(record)
    end
  elseif (record.id and reassert_import or reassert_void)(record) then
    ended = ended + 1
  end
end
return text(ended)
