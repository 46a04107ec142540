-- Decides whether an import that Redis lost in a failover or restore may be repeated. It may,
-- unless a revocation covers the lost session.
--
-- The import and the revocation can be replayed in either order, and by different instances, so
-- both are recorded in the hash `l`:
--   t:<ticket>      a lost import as JSON: sessions (the set of its ids), issued, created,
--                   and fields (the cutoff fields that can cover it)
--   s:<session id>  a lost revocation of one session
--   <cutoff field>  `<revision or instant> <exempt session id>`, or empty if a lost import has this
--                   field and no cutoff is known
--   j:<file>:<pass> the progress of a journal's replay (track_journal.lua)
--   u:<event id>    a lost updateSubject that need not end its session (reassert_update.lua)
--   until           when the hash expires
-- lib/move_marks.lua describes the remaining fields.

-- luacheck: read globals now prefix text parse_revision is_before

local lost_key = prefix .. 'l'

-- How long revocations wait for the replay of another instance's imports.
local LOST_KEPT_MIN_MS = 86400000

-- Writes a field, and retains the hash for at least `keep_ms`.
local function write_lost(field, value, keep_ms)
  local known = tonumber(redis.call('HGET', lost_key, 'until') or 0)
  local ends_at = text(math.max(known, now + math.max(keep_ms or 0, LOST_KEPT_MIN_MS)))
  redis.call('HSET', lost_key, field, value, 'until', ends_at)
  redis.call('PEXPIREAT', lost_key, ends_at)
end

-- True if one revision is earlier than another.
local function is_earlier(revision, other)
  local gen, seq = parse_revision(revision)
  return is_before(gen, seq, parse_revision(other))
end

-- Returns the revision or instant of a recorded cutoff and its exempt session, or nil.
local function read_lost_cutoff(field)
  return string.match(redis.call('HGET', lost_key, field) or '', '^(%S+) (.*)$')
end

-- Records a cutoff, unless its field has a stronger one. `instant` is nil for a cutoff by revision.
local function note_lost_cutoff(field, revision, instant, except)
  local known = read_lost_cutoff(field)
  if not known or (instant and tonumber(known) < instant) or (not instant and is_earlier(known, revision)) then
    write_lost(field, (instant and text(instant) or revision) .. ' ' .. (except or ''))
  end
end

local function read_lost_import(ticket)
  local stored = redis.call('HGET', lost_key, 't:' .. ticket)
  return stored and cjson.decode(stored)
end

-- True if a recorded revocation covers the lost import.
local function is_import_revoked(lost)
  for id in pairs(lost.sessions) do
    if redis.call('HGET', lost_key, 's:' .. id) then
      return true
    end
  end
  for _, field in ipairs(lost.fields) do
    local bound, except = read_lost_cutoff(field)
    if bound and string.find(field, '^before:') then
      if tonumber(lost.created) < tonumber(bound) then
        return true
      end
    elseif bound and is_earlier(lost.issued, bound) and not lost.sessions[except] then
      return true
    end
  end
  return false
end
