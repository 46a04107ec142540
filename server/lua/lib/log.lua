-- The revocation log: opens generations and appends events.
--
-- ARGV[1]  events kept
-- ARGV[2]  the Pub/Sub channel followed by the calling instance's tag of spaces and tabs, or empty
--
-- Redis picks a new replication id at every start and every promotion, so a
-- different id than the head's means that history may have changed: events may be
-- gone. The log then goes on in a new generation, later than any that somebody may
-- have seen. The place of the change is kept as a fork: the field
-- `fork:<generation>` is `<its last sequence>:<next generation>`, and
-- `until:<generation>` is the latest time in its data.
--
-- Only a pull opens a generation, because the replica that pulls has to say again what is
-- gone before anything is answered or changed: reassert_events.lua.

-- @include lib/enterprise.lua

-- The schema of the data that this version writes; `link/keys.ts` has it too.
local SCHEMA = 1
local FORKS_MAX = 16
-- On Redis Enterprise, a generation can open every minute.
local forks_limit = enterprise and 256 or FORKS_MAX
local log_key = prefix .. 'log'
local nudged = false

-- The end of the log, as a revision.
local function place()
  return text(head.gen) .. '-' .. text(head.seq)
end

-- The calling instance ignores a notification with its tag, because the reply has the events.
local function nudge(is_tagged)
  if not nudged and ARGV[2] ~= '' then
    nudged = true
    local tag_at = string.find(ARGV[2], '[ \t]*$')
    local tag = is_tagged and string.sub(ARGV[2], tag_at) or ''
    redis.call('PUBLISH', string.sub(ARGV[2], 1, tag_at - 1), text(command.partition) .. tag)
  end
end

local function record_fork(next_gen)
  local values = redis.call('HMGET', head_key, 'fork:first', 'fork:count')
  local first, count = values[1] or text(head.gen), tonumber(values[2] or 0)
  -- Older releases take only a count of 16 for a full list, so further forks are counted apart.
  if count == FORKS_MAX and count + (head_number('fork:extra') or 0) < forks_limit then
    add_to_head('fork:extra', 1)
    count = count - 1
  elseif count == FORKS_MAX then
    local oldest = redis.call('HGET', head_key, 'fork:' .. first)
    redis.call('HDEL', head_key, 'fork:' .. first, 'until:' .. first)
    first, count = string.match(oldest, ':(%d+)$'), count - 1
  end
  redis.call('HSET', head_key, 'fork:' .. text(head.gen), text(head.seq) .. ':' .. text(next_gen),
    'fork:first', first, 'fork:count', text(count + 1), 'until:' .. text(head.gen), text(head.now))
end

local function replication_id()
  return info_field(read_info('replication'), 'master_replid:')
end

-- Opens a generation, under this replication id; `above` is the latest that anybody may have seen.
-- Its number is an instant in µs, so that no two histories open the same one.
local function begin_generation(rid, above)
  local time = redis.call('TIME')
  local micros = time[2] % 1000
  local gen = math.max((head.gen or 0) + 1, time[1] * 1000000 + time[2], now * 1000 + micros, above + 1)
  if head.gen then
    record_fork(gen)
  end
  redis.call('HSET', head_key, 'schema', text(SCHEMA), 'gen', text(gen), 'seq', '0', 'rid', rid, 'now', text(now),
    'opened', text(clock))
  head.gen, head.seq, head.rid, head.now = gen, 0, rid, now
  nudge()
end

-- Refuses where Redis was started or promoted since the partition was opened. Every script that
-- changes sessions calls it before it reads or writes the head for anything else.
local function require_same_run()
  refuse_moving_slot()
  -- Searching for the known id is quicker than parsing the current one.
  local info = read_info('replication')
  if not (head.rid and string.find(info, 'master_replid:' .. head.rid .. '\r', 1, true)) then
    refuse_history()
  end
end

-- Appends one event and returns its place. The entry is written before the head: a head without
-- its entry would be a gap that nobody can see.
local function append(fields)
  local revision, entry = text(head.gen) .. '-' .. text(head.seq + 1), { 'at', text(now), unpack(fields) }
  redis.call('XADD', log_key, 'MAXLEN', '=', ARGV[1], revision, unpack(entry))
  head.seq = head.seq + 1
  head_changes.seq, head_changes.now = head.seq, now
  nudge(true)
  appended[#appended + 1] = { revision, entry }
  return revision
end

-- Tells the calling replica of an event that it confirms to its caller, as of one that it caused:
-- who has said that a session ended has to remember it.
local function confirm(revision)
  appended[#appended + 1] = redis.call('XRANGE', log_key, revision, revision)[1]
end
