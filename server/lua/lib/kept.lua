-- Determines which revisions the current log still contains after a failover or restore.

-- luacheck: read globals head head_key text FORKS_MAX

-- Returns the last sequence number of a generation that this log contains, or -1 for none. Only
-- recent forks are recorded, so a generation before the oldest of them counts as complete once
-- the list is full. A shorter list goes back to the log's beginning.
local function kept_through(gen)
  if gen == head.gen then
    return head.seq
  end
  local v = redis.call('HMGET', head_key, 'fork:' .. text(gen), 'fork:first', 'fork:count')
  if v[1] then
    return tonumber(string.match(v[1], '^%d+'))
  end
  return tonumber(v[3]) == FORKS_MAX and gen < tonumber(v[2]) and 2 ^ 52 or -1
end
