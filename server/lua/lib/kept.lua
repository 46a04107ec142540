-- Determines which revisions the current log still contains after a failover or restore.

-- luacheck: read globals head head_key text FORKS_MAX head_number log_key newest_entry parse_revision

-- Returns the last sequence number of a generation that this log contains, or -1 for none. Only
-- recent forks are recorded, so a generation before the oldest of them counts as complete once
-- the list has 16. A shorter list goes back to the log's beginning.
local function last_sequence(gen)
  if gen == head.gen then
    return head.seq
  end
  local v = redis.call('HMGET', head_key, 'fork:' .. text(gen), 'fork:first', 'fork:count')
  if v[1] then
    return tonumber(string.match(v[1], '^%d+'))
  end
  return tonumber(v[3]) == FORKS_MAX and gen < tonumber(v[2]) and 2 ^ 52 or -1
end

-- Returns the sequence number above which a generation's events may be lost. If revisions were
-- reused (lib/enterprise.lua), that applies to all that the log retains, and `has_event` decides.
local function kept_through(gen)
  local first = gen <= (head_number('reused') or 0) and redis.call('XRANGE', log_key, '-', text(gen), 'COUNT', 1)[1]
  if not first then
    return last_sequence(gen)
  end
  local first_gen, first_seq = parse_revision(first[1])
  return math.min(last_sequence(gen), first_gen == gen and first_seq - 1 or 0)
end

-- True if the log has an event of a replay at its original revision, or has trimmed that revision.
local function has_event(event)
  local gen, seq = parse_revision(event.first)
  local entry = seq > kept_through(gen) and newest_entry(event.first)
  -- The replay of a change has a suffix after the change's id.
  return seq <= last_sequence(gen) and (not entry or entry[2][4] == event.event or entry[2][4] .. '.1' == event.event)
end
