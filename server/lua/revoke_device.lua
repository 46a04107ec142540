#!lua flags=allow-oom
-- revoke_device: ends one batch of a subject's sessions on one device.
--
-- KEYS[1]  head
-- KEYS[2]  index of the subject
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition, request, arguments, event; tenant_id, subject_id (as events name
--          them), device, device_digest; if_any (true: nothing is written where none ends); reason, entity,
--          user; progress: absent, or head, at, after_id, after_at, count, revision
--
-- Returns {status, …}
--   "PROGRESS"  "finished" or "more", the head and the instant noted at the first
--               batch, the id and the creation to go on after (both may be empty),
--               the number revoked, the last revision, the largest staleness bound
--   "REUSED"    the request id was used for something else
--
-- The head and the instant noted at the first batch bound all of them: a login that
-- happens in between is not what the caller meant to end. A session that is recovered in between
-- is, and its heir ends (lib/recovery.lua).
--
-- The last batch tells caches to ask anew about the subject. They may hold a session of the device
-- that a clock which went ahead has ended and forgotten here.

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
-- @include lib/revoke.lua
-- @include lib/changed.lua
-- @include lib/request.lua
-- @include lib/recovery.lua

-- The most ids that a batch asks for their device, and the most of its sessions that it ends.
local DEVICE_LOOK_MAX = 100
local DEVICE_END_MAX = 10

require_head({})
require_same_run()
local known = recall('device')
if known and known.reused then
  return { 'REUSED' }
end
if known and known[1] == 'finished' then
  return { 'PROGRESS', known[1], known[2], known[3], known[4], known[5], known[6], known[7], head.lmax }
end
if known then
  command.progress = {
    head = known[2], at = tonumber(known[3]), after_id = known[4], after_at = tonumber(known[5]),
    count = tonumber(known[6]), revision = known[7],
  }
end
local progress = command.progress
  or { head = place(), at = now, after_id = '', count = 0, revision = place() }

local after = progress.after_id ~= '' and { id = progress.after_id, at = progress.after_at } or nil
local entries, more = index_page(KEYS[2], after, DEVICE_LOOK_MAX)
local ids, last = {}, nil
for _, entry in ipairs(entries) do
  if #ids == DEVICE_END_MAX then
    more = true
    break
  end
  if redis.call('HGET', session_key(entry.id), 'device') == command.device then
    ids[#ids + 1] = entry.id
  end
  last = entry
end
local noted_gen, noted_seq = parse_revision(progress.head)

-- True if a session was there at the first batch. Its creation tells, and in the same
-- millisecond the revision it was issued at first.
local function is_older(s)
  return s.created < progress.at
    or (s.created == progress.at and not is_before(noted_gen, noted_seq, first_issued(s)))
end

for _, s in ipairs(load_sessions(ids)) do
  local heir = s and is_older(s) and find_heir(s)
  local e = heir and judge(heir)
  if heir and not (e and e.revision) then
    progress.count = progress.count + 1
    local cause = { reason = command.reason, entity = command.entity, user = command.user }
    progress.revision = revoke(heir, cause, command.event .. '.' .. text(progress.count)).revision
  end
end
local is_empty = progress.count == 0 and not more
if not more and not (is_empty and command.if_any) then
  progress.revision = append_changed_subject(command, 'device', command.device_digest)
end
local result = {
  more and 'more' or 'finished', progress.head, text(progress.at),
  last and last.id or progress.after_id, last and text(last.at) or (progress.after_at and text(progress.after_at) or ''),
  text(progress.count), progress.revision,
}
if not is_empty or (not command.if_any and claim_memory(ROOM_FOR_SESSIONS)) then
  remember('device', result)
end
result[#result + 1] = head.lmax
return { 'PROGRESS', unpack(result) }
