-- The archive: ended sessions wait here until a replica has written them out, see export_archive.lua.
--
--   e     hash        there while somebody exports: `max` sessions may wait, `until` when it is kept,
--                     `missed` sessions that nobody has told of yet, `claim`
--   e:q   sorted set  the ids that wait, by the instant at which they came
--   e:r   hash        their packed records

local archive_key = prefix .. 'e'

-- The time for which Redis leaves a record to a reaper that is away, where there is an archive.
local ARCHIVE_GRACE_MS = 86400000

-- The share of the memory up to which the queue grows: less than ROOM_FOR_SESSIONS, so that a disk
-- that is full stops no login. One batch may always wait, so that a disk that works is still fed.
local ROOM_FOR_ARCHIVE, ARCHIVE_WAITING_MIN = 0.8, 100

-- The fields `max` and `until`, read once.
local archive_terms

local function has_archive()
  archive_terms = archive_terms or redis.call('HMGET', archive_key, 'max', 'until')
  return archive_terms[1]
end

-- Keeps the sessions that this script ends out of the archive, because they are being erased.
local function skip_archive()
  archive_terms = {}
end

local function keep_waiting(until_ms)
  redis.call('PEXPIREAT', archive_key .. ':q', until_ms)
  redis.call('PEXPIREAT', archive_key .. ':r', until_ms)
end

-- Hands a session with its end to the archive, if there is one; `s` is nil where its record is gone.
local function archive(s, e)
  if not has_archive() then
    return
  end
  local waiting = redis.call('ZCARD', archive_key .. ':q')
  local max, room = tonumber(archive_terms[1]), ROOM_FOR_ARCHIVE
  -- An anonymous session is routine history. It leaves users' sessions a tenth of the queue, as
  -- `routineShare` in store/memory-order.ts does, and must not cause the eviction of other history.
  if s and s.subject == '' then
    max, room = math.max(1, math.floor(max * 9 / 10)), 0.7
  end
  local is_full = waiting >= max or (waiting >= ARCHIVE_WAITING_MIN and not has_room(room))
  if not s or is_full then
    redis.call('HINCRBY', archive_key, 'missed', 1)
    return
  end
  redis.call('HSET', archive_key .. ':r', s.id, pack_record(s, e))
  redis.call('ZADD', archive_key .. ':q', text(now), s.id)
  if waiting == 0 then
    keep_waiting(archive_terms[2])
  end
end
