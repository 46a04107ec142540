-- Deletes the events of the revocation log that are older than `log_retention`, or older than ten
-- minutes if memory is short.
--
-- The stream is deleted and its newer events are added again under their own ids. XTRIM would not
-- do: it only marks an entry as deleted, and the entry's text stays in memory and in every snapshot
-- until its whole stream node is gone. The documented ACL does not allow XTRIM either.
--
-- Fields of the head:
--   log_seen    when the limit first applied. Older events count as written at that time
--   log_oldest  `<ms> <mark> <ms of the mark>`. The first time is that of the oldest event whose
--               text may still be in the stream, which includes events that MAXLEN has trimmed.
--               The mark is the revision of an event that was the first of the log

-- luacheck: read globals prefix head_key now text parse_revision

-- These two must match `store/revocation-log.ts`, which explains them.
local AGEING_KEEPS_MAX = 1000
local AGEING_DELAY_MS = 4000
-- Twice the default of `stream-node-max-entries`.
local NODE_ENTRIES_MAX = 200
-- Memory pressure leaves this much of the log, which login markers and replays need.
local LOG_RESERVE_MS = 600000
-- The most events that shrinking writes again, which is the default of `log_events`.
local SHRINKING_KEEPS_MAX = 10000

-- `append` writes the field `at` first.
local function written_at(entry)
  return tonumber(entry[2][2])
end

local function mark_oldest(oldest, first)
  redis.call('HSET', head_key, 'log_oldest', text(oldest) .. ' ' .. first[1] .. ' ' .. text(written_at(first)))
  return oldest
end

-- Returns the time of the oldest text in the stream. Once MAXLEN has trimmed more than a node
-- beyond the mark, nothing before the mark is left. So a log that `log_events` keeps young is never
-- rewritten.
local function find_oldest(stored, first)
  local oldest, mark, marked_at = string.match(stored or '', '^(%d+) (%S+) (%d+)$')
  if not oldest then
    return mark_oldest(written_at(first), first)
  end
  local gen, seq = parse_revision(first[1])
  local mark_gen, mark_seq = parse_revision(mark)
  if seq - (gen == mark_gen and mark_seq or 0) > NODE_ENTRIES_MAX then
    return mark_oldest(tonumber(marked_at), first)
  end
  return tonumber(oldest)
end

-- Replaces the log with the first `kept` entries of `newest`, which lists the newest first.
local function rewrite_log(newest, kept)
  local key = prefix .. 'log'
  redis.call('DEL', key)
  for position = kept, 1, -1 do
    redis.call('XADD', key, newest[position][1], unpack(newest[position][2]))
  end
  if kept > 0 then
    mark_oldest(written_at(newest[kept]), newest[kept])
  else
    redis.call('HDEL', head_key, 'log_oldest')
  end
end

-- Returns the revision of the newest event up to `revision`, if that event is within the reserve.
local function reserved_through(revision)
  local entry = redis.call('XREVRANGE', prefix .. 'log', revision, '-', 'COUNT', 1)[1]
  return entry and written_at(entry) >= now - LOG_RESERVE_MS and entry[1]
end

-- Returns the number of events that memory pressure may take, and the number that remain. A rewrite
-- blocks Redis, so it must free at least a quarter of the log.
local function count_spare_events()
  local length = redis.call('XLEN', prefix .. 'log')
  local most = math.min(length * 3 / 4, SHRINKING_KEEPS_MAX)
  local kept, last = 0, reserved_through('+')
  while last and kept <= most do
    -- A binary search for the number of events of this generation that precede the reserve.
    local gen, seq = parse_revision(last)
    local low, high = 0, seq - 1
    while low < high do
      local middle = math.ceil((low + high) / 2)
      if reserved_through(text(gen) .. '-' .. text(middle)) then
        high = middle - 1
      else
        low = middle
      end
    end
    kept, last = kept + seq - low, reserved_through(text(gen) .. '-' .. text(low))
  end
  return kept <= most and length - kept or 0, kept
end

-- Deletes the events before the reserve, and returns their number.
local function shrink_log()
  local spare, kept = count_spare_events()
  if spare > 0 then
    rewrite_log(kept > 0 and redis.call('XREVRANGE', prefix .. 'log', '+', '-', 'COUNT', kept), kept)
  end
  return spare
end

local function age_log(retention)
  local key = prefix .. 'log'
  local stored = redis.call('HMGET', head_key, 'log_seen', 'log_oldest')
  if not stored[1] then
    redis.call('HSET', head_key, 'log_seen', text(now))
  end
  local first = redis.call('XRANGE', key, '-', '+', 'COUNT', 1)[1]
  if not first then
    return
  end
  local oldest = math.max(find_oldest(stored[2], first), tonumber(stored[1] or now))
  if now < oldest + retention + AGEING_DELAY_MS then
    return
  end
  local newest = redis.call('XREVRANGE', key, '+', '-', 'COUNT', AGEING_KEEPS_MAX)
  local kept = 0
  while newest[kept + 1] and now < written_at(newest[kept + 1]) + retention do
    kept = kept + 1
  end
  rewrite_log(newest, kept)
end
