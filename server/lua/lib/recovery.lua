-- Recovery: a session that ended by idleness goes on as a new one. The memory store's twin is
-- server/src/store/memory/partition/recovery.ts.
--
-- Whoever ends a session by an id from before its recovery means the one that lives. So the first
-- of a line of recovered sessions keeps `heir`, the id of the newest, and all after it keep `line`,
-- the id of that first one: the way to the newest is as short however many there were. The records
-- of a line stay until the newest one's goes. So do their ids at the end of the index, where a
-- walk over a subject's devices finds what was recovered behind its back.

-- Returns the session that goes on for one that was recovered. Any other one is its own heir.
-- After it comes the id of that heir, also where its record is gone.
local function find_heir(s)
  local v = s.recovery_fields or redis.call('HMGET', s.key, 'line', 'heir')
  local id = v[1] and redis.call('HGET', session_key(v[1]), 'heir') or v[2]
  return id and load_sessions({ id })[1] or s, id
end

-- Notes that a session, which has its end, was recovered as another one.
local function hand_over(s, heir)
  local first = redis.call('HGET', s.key, 'line')
  -- A version that knows no recovery may have deleted it.
  if not first or redis.call('EXISTS', session_key(first)) == 0 then
    first = s.id
  end
  redis.call('HSET', session_key(first), 'heir', heir.id)
  redis.call('HSET', heir.key, 'line', first)
  if s.subject ~= '' then
    redis.call('ZADD', index_key(s.subject), text(RECOVERED_FROM + s.created), s.id)
  end
end

-- Returns the instant at which to look again at a session that is kept for its heir; nil where
-- it has none, or that one's retention is over too.
local function kept_for_heir(s)
  local heir = find_heir(s)
  if heir.id == s.id then
    return nil
  end
  local e = judge(heir)
  local at = e and retained_until(heir, e) or next_deadline(heir)
  return at > now and at or nil
end
